"""Searches, groups and ordering keys see a Django task's parameters by name."""

import pytest
from django_versions import Shop

TASKS = """
import enum, json, os, re, subprocess
from datetime import timedelta
import awa, awa.django
from django.db import connection
from django.utils.functional import SimpleLazyObject
from django_tasks import task

def command(*arguments):
    return subprocess.check_output([os.environ["AWA"], *map(str, arguments)], text=True)

def select(*terms):
    return sorted(map(int, re.findall(r"(?m)^ *(\\d+) .*shop.tasks", command("list", "--queue", "QUEUE", *terms))))

def args_of(job):
    with connection.cursor() as cursor:
        cursor.execute("select args::text from awa.load_job(%s)", [job])
        return json.loads(cursor.fetchone()[0])

class Region(str, enum.Enum):
    EU = "eu"

@task(queue_name="QUEUE")
def ship(order=17, region=Region.EU, scale=1e23, api_key="hunter2", client=SimpleLazyObject(lambda: 1 / 0)):
    return [order, region]

@task(queue_name="QUEUE", takes_context=True)
def audit(context, order, /, *rest, **extra):
    return [order, rest, extra]

@task(queue_name="QUEUE")
def echo(**values):
    return values

@task(queue_name="QUEUE", takes_context=True)
def sync(context, step, account=7):
    if step == 0 and context.attempt == 1:
        raise awa.RetryAfter(timedelta(seconds=0.3))
    with open("steps", "a") as file:
        print(step, file=file)
"""


@pytest.fixture
def shop(tmp_path, queue):
    return Shop(tmp_path, queue).write(TASKS)


def test_every_form_of_a_call_is_found_and_runs_unchanged(shop):
    ended = shop.run("""
found = [ship.enqueue(17), ship.enqueue(order=17), ship.enqueue(), audit.enqueue(17, 1, order=18), echo.enqueue(order=17)]
ship.enqueue(18)
command("limit", "set", "QUEUE", "--group-by", "order")
assert select("order=17") == select("--group", "17") == [job_of(it) for it in found]
assert len(select("region=eu")) == 4
assert "hunter2" not in str(args_of(job_of(found[0]))) and not {"context", "rest", "extra"} & args_of(job_of(found[3])).keys()

envelope = dict.fromkeys(["args", "kwargs", "priority", "backend", "secret", "run_after", "$awa.copies"], "own")
uncopied = {**envelope, "long": "x" * 256, "list": [1], "object": {}, "infinite": float("inf"), "nul": "\\0"}
copied = {"text": "\\xe9" * 255, "none": None, "flag": True, "float": 0.1, "zero": -0.0, "big": 2**128}
odd = echo.enqueue(**uncopied, **copied)
stored = args_of(job_of(odd))
assert {name for name, value in {**uncopied, **copied}.items() if stored.get(name, ...) == value} == copied.keys()

work(*found, odd)
assert [it.return_value for it in found] == [[17, "eu"]] * 3 + [[17, [1], {"order": 18}], {"order": 17}]
assert [(it.args, it.kwargs) for it in (ship.get_result(it.id) for it in found[:3])] == [([17], {}), ([], {"order": 17}), ([], {})]
assert odd.return_value == {**uncopied, **copied}

unfit = ship.enqueue(order=19, unknown=1)
assert select("order=19") == [job_of(unfit)]
""")
    assert "differs" not in ended.stderr


def test_a_decorator_never_puts_a_copy_under_the_wrong_name(shop):
    shifting = [
        ("*args", "return function(0, *args, **kwargs)"),
        ("*args", "args = (0, *args); return function(*args, **kwargs)"),
        ("*args", "return function(*[0, *args], **kwargs)"),
        ("*args", "return copy_context().run(function, 0, *args, **kwargs)"),
        ("order", "return function(0, order, **kwargs)"),
    ]
    passing = [
        ("*args", "print('calling', *args); return function(*args, **kwargs)"),
        ("*args", "return copy_context().run(function, *args, **kwargs)"),
        ("first, *args", "return function(first, *args, **kwargs)"),
    ]
    tasks = "from contextvars import copy_context\nfrom functools import wraps\nfrom django.db import transaction\ndecorated = []"
    for number, (parameters, body) in enumerate(shifting + passing):
        tasks += f"""
def decorate(function):
    @wraps(function)
    def wrapper({parameters}, **kwargs):
        {body}
    return wrapper

@task(queue_name="QUEUE")
@transaction.atomic
@decorate
def bill{number}({"client, " * (number < len(shifting))}order=1, copies=2, zone=3):
    return order
decorated.append(bill{number})
"""
    shop.write(TASKS + tasks).run(f"""
results = [it.enqueue(17, zone=4) for it in decorated]
jobs = [job_of(it) for it in results]
assert not any(args_of(job).keys() & {{"client", "order"}} for job in jobs[:{len(shifting)}])
assert select("order=17", "copies=2") == jobs[{len(shifting)}:]
assert select("zone=4") == jobs
work(*results)
assert all(it.return_value == 17 for it in results)
""")


def test_a_key_follows_its_parameter_through_a_decorator(shop):
    known = [
        ("*args", "function(0, *args, **kwargs)", "client, order=1"),
        ("*args", "function(0, *args, **kwargs)", "client, order"),
        ("order", "function(str(order), order)", "client, order=1"),
        ("order", "function(client=0, order=order)", "client, order=1"),
        ("order, *args", "function(order, 0, *args)", "order, client=None"),
        ("pk=None", "function(int(pk))", "order"),
        ("*args", "function(*args, 0)", "order, client=None"),
        ("*args", "function(*args, client=0, **kwargs)", "order, client=None"),
        ("*args", "print('calling', *args) or retry(3, function, *args, **kwargs)", "order"),
        ("*args", "retry(function, args, kwargs)", "order"),
    ]
    unknown = [
        ("*args", "args = (0, *args); function(*args, **kwargs)", "client, order"),
        ("*args", "function(*clients, *args, **kwargs)", "client, order"),
        ("*args", "retry(function, 0, *args, **kwargs)", "client, order"),
        ("*args", "async_to_sync(function)(0, *args, **kwargs)", "client, order"),
        ("*args", "function(*args) if ready else function(0, *args)", "client, order"),
    ]
    harmless = [("order=0, b=0", "function((order, b))", "order"), ("*args", "retry(function, 3, *args, **kwargs)", "order")]
    tasks = "from functools import wraps\nfrom django.db import transaction\ndecorated = []"
    for number, (received, body, parameters) in enumerate(known + unknown + harmless):
        tasks += f"""
def decorate(function):
    @wraps(function)
    def wrapper({received}, **kwargs):
        {body}
    return wrapper

@task(queue_name="QUEUE")
@awa.django.options(key="{{order}}-{{zone}}")
@transaction.atomic
@decorate
def bill{number}({parameters}, zone=3): pass
decorated.append(bill{number})
"""
    shop.write(TASKS + tasks).run(f"""
def key_of(task, *args, **kwargs):
    with transaction.atomic(), awa.testing.capture() as jobs:
        task.enqueue(*args, **kwargs)
        [job] = jobs.enqueued(connection)
        transaction.set_rollback(True)
    return job.key

for it in decorated[:{len(known)}]:
    assert key_of(it, 17) == "17-3", it
for it in decorated[{len(known)}:-2]:
    with raises(TypeError, "pass order by name"):
        it.enqueue(17)
with unittest.TestCase().assertLogs("awa") as logs:
    assert [key_of(decorated[-1], order) for order in (17, 18)] == ["17-3", "18-3"]
[warning] = logs.output
assert "pass order by name" in warning
assert key_of(decorated[-2], 17, 4) == "17-4"
for it in decorated:
    assert key_of(it, order=17) == "17-3", it
""")


def test_captured_jobs_have_no_copies(shop):
    shop.run("""
from unittest.mock import ANY
with awa.testing.capture() as jobs:
    ship.enqueue(18)
    args = {"args": [18], "kwargs": {}, "priority": 0, "backend": "default", "secret": ANY}
    assert jobs.enqueued(connection) == [awa.Job("QUEUE", "shop.tasks.ship", args)]
    assert [(it.args, it.result) for it in jobs.run(connection)] == [(args, [18, "eu"])]
""")


def test_an_edit_is_never_ignored(shop):
    ended = shop.run("""
def edit(result, changes):
    command("retry", job_of(result), "--args", json.dumps({**args_of(job_of(result)), **changes}))

both, argument, copy, default = results = [ship.enqueue(17) for _ in range(4)]
command("cancel", *map(job_of, results))
for result, changes in zip(results, [{"args": [18], "order": 18}, {"args": [18]}, {"order": 18}, {"region": "us"}]):
    edit(result, changes)
work(*results)
assert both.return_value == argument.return_value == [18, "eu"]
for result, name in [(copy, "order"), (default, "region")]:
    assert result.status == "FAILED" and f"copy of {name}" in result.errors[-1].traceback

edit(default, {"kwargs": {"region": "us"}})
work(default)
assert default.return_value == [17, "us"]
""")
    assert ended.stderr.count("The task receives the argument") == 1


def test_a_waiting_job_survives_a_change_of_signature(shop):
    result = shop.run("print(ship.enqueue(18).id)").stdout.strip()
    shop.write(TASKS.replace("region=Region.EU, scale=1e23", "region='us'"))
    shop.run(f"work(); assert ship.get_result({result!r}).return_value == [18, 'us']")


def test_a_schedule_stores_no_args_and_needs_no_secret_key(shop):
    digest = """
@task(queue_name="QUEUE", takes_context=True)
@awa.django.options(schedule="0 0 29 2 *")
def digest(context, region=Region.EU):
    print(context.task_result.id, file=open("ids", "a"))
    return region is Region.EU
"""
    shop.write(TASKS + digest, "INSTALLED_APPS += ['awa.django']").run("""
from django.core.management import call_command
from django.test import override_settings
with override_settings(SECRET_KEY=""):
    call_command("migrate")
[schedule] = [it for it in awa.schedules(connection) if it.queue == "QUEUE"]
awa.remove_schedule(connection, schedule.name)
assert schedule.args == {}
for _ in range(2):
    awa.enqueue(connection, "QUEUE", schedule.kind, schedule.args)
work()
ids = open("ids").read().split()
assert len({it.partition("-")[2] for it in ids}) == 2
assert [(it.kwargs, it.return_value) for it in map(digest.get_result, ids)] == [({}, True)] * 2
""")


def test_a_key_keeps_its_order_across_the_upgrade(shop):
    shop.run("""
def finish(last):
    while not last.is_finished:
        work(last)
    assert open("steps").read().split() == ["0", "1", "2", "3"]
    os.remove("steps")

command("limit", "set", "QUEUE", "--order-by-path", "kwargs.account")
for step in (0, 2):
    # As a release without the copies stores it.
    awa.enqueue(connection, "QUEUE", "shop.tasks.sync", {"args": [step], "kwargs": {"account": 7}, "secret": "0" * 32})
    last = sync.enqueue(step + 1, account=7)
finish(last)

command("limit", "set", "QUEUE", "--order-by", "account")
*_, last = sync.enqueue(0, 7), sync.enqueue(1, account=7), sync.enqueue(2), sync.enqueue(account=7, step=3)
finish(last)
""")


def test_a_default_from_the_configuration_is_not_stored(shop):
    export = """
from django.conf import settings

class Masked(str): pass

@task(queue_name="QUEUE")
def export(dsn=settings.DSN, token=Masked(settings.DSN), hook="https://chat.example/hunter2", *, style="csv", zone='eu'):
    return dsn == settings.DSN
"""
    ended = shop.write(TASKS + export, "DSN = 'user=ada password=hunter2'").run("""
default, passed = export.enqueue(), export.enqueue("replica", "x")
stored = [args_of(job_of(default)), args_of(job_of(passed))]
assert "hunter2" not in str(stored), stored
assert select("style=csv", "zone=eu") == [job_of(default), job_of(passed)]
assert select("dsn=replica", "token=x") == [job_of(passed)]
work(default)
assert default.return_value is True
""")
    assert "differs" not in ended.stderr


def test_a_member_that_names_no_parameter_is_not_a_copy(shop):
    shop.run("""
result = ship.enqueue(18)
command("cancel", job_of(result))
command("retry", job_of(result), "--args", json.dumps({**args_of(job_of(result)), "ticket": 42}))
work(result)
assert result.return_value == [18, "eu"]
""")
