"""Each release of the tasks framework either works, or is rejected before a task runs."""

import shutil

import pytest
from django_versions import BACKPORTS, DJANGOS, UNSUPPORTED_BACKPORT, Shop, environment

import awa

TASKS = """
import awa
try:
    import django.tasks as framework
    from django.tasks import exceptions, signals
except ImportError:
    import django_tasks as framework
    from django_tasks import exceptions, signals
from datetime import timedelta

task = framework.task(queue_name="QUEUE", takes_context=True)

def record(task_result, **_):
    with open(f"signals-{task_result.id}", "a") as file:
        print(task_result.status, file=file)

def statuses(result):
    return open(f"signals-{result.id}").read().split()

for signal in (signals.task_enqueued, signals.task_started, signals.task_finished):
    signal.connect(record)

@task
def add(context, a, b=1):
    return a + b

@task
async def flaky(context):
    if context.attempt == 1:
        raise awa.RetryAfter(timedelta(0))
    return context.task_result.id

@task
def decline(context):
    raise awa.GiveUp("declined")
"""
CONTRACT = """
added, retried, declined = add.enqueue(1, b=2), flaky.enqueue(), decline.enqueue()
work(added, retried, declined)
assert (added.return_value, added.attempts) == (3, 1)
while not retried.is_finished:
    work(retried)
assert (retried.return_value, retried.attempts) == (retried.id, 2)
assert declined.errors[0].exception_class is awa.GiveUp
assert isinstance(added, framework.TaskResult) and isinstance(added.status, framework.TaskResultStatus)
assert statuses(added) == ["READY", "RUNNING", added.status]
assert statuses(retried) == ["READY", "RUNNING", "RUNNING", added.status]
assert statuses(declined) == ["READY", "RUNNING", "FAILED"]
with raises(exceptions.TaskResultDoesNotExist, "17"):
    add.get_result("17")
with raises(exceptions.TaskException, "unlisted"):
    add.using(queue_name="unlisted")
"""


@pytest.fixture
def shop(tmp_path, queue):
    return Shop(tmp_path, queue)


@pytest.mark.parametrize(("django", "backport"), [*((None, it) for it in BACKPORTS), *((it, None) for it in DJANGOS)])
def test_the_contract(shop, django, backport):
    isolation = f"import importlib.util; assert bool(importlib.util.find_spec('django_tasks')) is {bool(backport)}"
    shop.write(TASKS).run(isolation + CONTRACT, django=django, backport=backport)


@pytest.mark.parametrize(("backport", "is_app"), [("0.9.0", False), ("0.9.0", True), ("0.11.0", False), ("0.12.0", True)])
def test_a_project_can_use_both_frameworks(shop, backport, is_app):
    tasks = """
import django_tasks, django_tasks.signals

@django_tasks.task(queue_name="QUEUE", takes_context=True)
def index(context):
    return isinstance(context, django_tasks.TaskContext)

def finished(task_result, **_):
    assert isinstance(task_result.status, django_tasks.TaskResultStatus)
    with open("finished", "a") as file:
        print(task_result.return_value, file=file)

django_tasks.signals.task_finished.connect(finished)
"""
    script = f"""
added, indexed = add.enqueue(1), index.enqueue()
work(added, indexed)
assert (added.return_value, indexed.return_value) == (2, True)
assert added.status is framework.TaskResultStatus.SUCCESSFUL and isinstance(indexed.status, django_tasks.TaskResultStatus)
assert framework.default_task_backend.get_result(indexed.id).return_value is True

# The project's own framework also covers the other framework's tasks.
own = django_tasks if {is_app} else framework
assert statuses(added) == ["READY", "RUNNING", "SUCCESSFUL"]
assert own is django_tasks or statuses(indexed) == statuses(added)
assert sorted(open("finished").read().split()) == ["2"] * {is_app} + ["True"]
for it, catcher in [(add, framework), (add, own), (index, django_tasks), (index, own)]:
    with raises(catcher.exceptions.TaskResultDoesNotExist, "17"):
        it.get_result("17")
    with raises(catcher.exceptions.TaskException, "unlisted"):
        it.using(queue_name="unlisted")
"""
    shop.write(TASKS + tasks, "INSTALLED_APPS += ['django_tasks']" * is_app).run(script, django=DJANGOS[0], backport=backport)


@pytest.mark.parametrize(("django", "is_app"), [(DJANGOS[0], False), (DJANGOS[-1], True)])
def test_both_frameworks_report_a_failure_once(shop, django, is_app):
    tasks = """
import django_tasks, django_tasks.signals

@django_tasks.task(queue_name="QUEUE")
def index():
    raise awa.GiveUp("declined")

finished = [signals.task_finished, django_tasks.signals.task_finished]
finished[1].connect(record)

for signal in finished:
    async def notify(signal, task_result, **_):
        with open("notified", "a") as file:
            print(finished.index(signal), task_result.id, file=file)
    signal.connect(notify, weak=False)
"""
    script = """
results = decline.enqueue(), index.enqueue()
work()
for own, result in enumerate(results):
    assert statuses(result).count("FAILED") == 1
    assert open("notified").read().count(f"{own} {result.id}") == 1
"""
    shop.write(TASKS + tasks, "INSTALLED_APPS += ['django_tasks']" * is_app)
    log = shop.run(script, django=django, backport=BACKPORTS[-1]).stderr
    assert [log.count(f"{name} state=FAILED") for name in ("decline", "index")] == [1, 1], log


def test_producers_and_workers_can_have_different_releases(shop):
    shop.write(TASKS)
    first = shop.run("print(add.enqueue(1).id)", backport="0.9.0").stdout.strip()
    second = shop.run("work(); print(add.enqueue(a=2).id)", django=DJANGOS[-1]).stdout.strip()
    read = f"assert [add.get_result(it).return_value for it in {[first, second]}] == [2, 3]"
    shop.run(f"work(); {read}", backport="0.9.0")
    shop.run(read, django=DJANGOS[-1])


@pytest.mark.parametrize("django", [None, DJANGOS[-1]])
def test_an_older_backport_is_rejected(shop, connection, django):
    shop.write("from django_tasks import task\n@task(queue_name='QUEUE')\ndef run(): pass")
    job = awa.enqueue(connection, shop.queue, "shop.tasks.run").id
    ended = shop.python("-m", "awa", "work", "--drain", django=django, backport=UNSUPPORTED_BACKPORT)
    assert ended.returncode != 0 and "django-tasks 0.8.1" in ended.stderr and "install django-tasks 0.9" in ended.stderr
    assert awa.job_state(connection, job) == "available"


@pytest.mark.parametrize(("name", "renamed"), [("SUCCESSFUL", "DONE"), ("worker_ids", "workers"), ("_return_value", "_value")])
def test_an_unrecognisable_release_is_rejected(shop, name, renamed):
    _, [release] = environment(backport=BACKPORTS[-1])
    base = shutil.copytree(f"{release}/django_tasks", shop.directory / "django_tasks") / "base.py"
    base.write_text(base.read_text().replace(name, renamed))
    ended = shop.write(TASKS).python("-c", "import shop.tasks")
    assert ended.returncode != 0 and "install django-tasks 0.9" in ended.stderr


def test_enqueue_on_commit(shop):
    settings = """
DATABASES["jobs"] = dict(DATABASES["default"])
TASKS["apart"] = {**TASKS["default"], "OPTIONS": {"database": "jobs"}}
TASKS["eager"] = {**TASKS["apart"], "ENQUEUE_ON_COMMIT": False}
"""
    script = """
from dataclasses import replace
from glob import glob
from django.db import connections

def announced_and_visible():
    return len(glob("signals-*")), awa.counts(connections["jobs"], "QUEUE").available

apart, eager = add.using(backend="apart"), add.using(backend="eager")
for rolls_back in (True, False):
    with transaction.atomic():
        results = [it.enqueue(1) for it in (add, apart, replace(eager, enqueue_on_commit=True))]
        assert announced_and_visible() == (0, 0)
        with raises(transaction.TransactionManagementError, "after the commit"):
            results[1].id
        transaction.set_rollback(rolls_back)
assert announced_and_visible() == (3, 3)
with transaction.atomic():
    results += [it.enqueue(1) for it in (eager, replace(apart, enqueue_on_commit=False))]
    assert announced_and_visible() == (5, 5)
work(*results)
assert [result.return_value for result in results] == [2] * 5
"""
    shop.write(TASKS, settings).run(script, backport="0.9.0")


def test_metadata_is_stored_with_the_result(shop):
    tasks = """
@task
async def export(context, rows, value):
    if rows:
        context.metadata["rows"] = rows
        await context.asave_metadata()
    if value == "fail":
        raise awa.GiveUp
    return value
"""
    script = """
lookalike = {"$awa.value": 1, "$awa.metadata": {"a": 2}}
noted, plain, failed = export.enqueue(7, "done"), export.enqueue(0, lookalike), export.enqueue(7, "fail")
work(noted, plain, failed)
assert [(it.return_value, it.metadata) for it in (noted, plain)] == [("done", {"rows": 7}), (lookalike, {})]
with raises(NotImplementedError, "only the running task"):
    export.get_backend().save_metadata(noted.id, {})
print(noted.id)
"""
    ended = shop.write(TASKS + tasks).run(script, backport="0.11.0")
    assert "only when the task succeeds" in ended.stderr and "metadata of this attempt is not stored" in ended.stderr
    shop.run(f"assert export.get_result({ended.stdout.strip()!r}).return_value == 'done'")
