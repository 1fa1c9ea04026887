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
found = [ship.enqueue(17), ship.enqueue(order=17), ship.enqueue(17, Region.EU), audit.enqueue(17, 1, order=18), echo.enqueue(order=17)]
ship.enqueue(18)
command("limit", "set", "QUEUE", "--group-by", "order")
assert select("order=17") == select("--group", "17") == [job_of(it) for it in found]
assert len(select("region=eu")) == 1
assert "hunter2" not in str(args_of(job_of(found[0]))) and not {"context", "rest", "extra"} & args_of(job_of(found[3])).keys()

envelope = dict.fromkeys(["args", "kwargs", "priority", "backend", "secret", "run_after", "$awa.copies"], "own")
uncopied = {**envelope, "long": "x" * 256, "list": [1], "object": {}, "infinite": float("inf"), "nul": "\\0"}
copied = {"text": "\\xe9" * 255, "none": None, "flag": True, "float": 0.1, "zero": -0.0, "big": 2**128}
odd = echo.enqueue(**uncopied, **copied)
stored = args_of(job_of(odd))
assert {name for name, value in {**uncopied, **copied}.items() if stored.get(name, ...) == value} == copied.keys()

work(*found, odd)
assert [it.return_value for it in found] == [[17, "eu"]] * 3 + [[17, [1], {"order": 18}], {"order": 17}]
assert [(it.args, it.kwargs) for it in (ship.get_result(it.id) for it in found[:3])] == [([17], {}), ([], {"order": 17}), ([17, "eu"], {})]
assert odd.return_value == {**uncopied, **copied}

unfit = ship.enqueue(order=19, unknown=1)
assert select("order=19") == [job_of(unfit)]
""")
    assert "differs" not in ended.stderr


DECORATED = """
import inspect
from functools import wraps
from django.db import transaction
from django.utils import translation
from django.views.decorators.debug import sensitive_variables

def call_with_client(function, args, kwargs):
    return function(0, *args, **kwargs)

def with_client(function):
    @wraps(function)
    def wrapper(*args, **kwargs):
        return call_with_client(function, args, kwargs)
    return wrapper

def with_declared_client(function):
    wrapper = with_client(function)
    wrapper.__signature__ = inspect.signature(lambda order=1, zone=3: None)
    return wrapper

keyed = awa.django.options(key="{order}-{zone}")

@task(queue_name="QUEUE")
@keyed
@transaction.atomic
@with_client
def hidden(client, order=1, zone=3):
    return order

@task(queue_name="QUEUE")
@keyed
@transaction.atomic
@with_declared_client
def declared(client, order=1, zone=3):
    return order

@keyed
@task(queue_name="QUEUE")
@sensitive_variables()
@translation.override(None)
@transaction.atomic
def plain(order=1, zone=3):
    return order

@task(queue_name="QUEUE")
@with_client
def unkeyed(client, order=1, zone=3):
    return order
"""


def test_positions_count_only_under_known_decorators(shop):
    ended = shop.write(TASKS + DECORATED).run("""
def key_of(task, *args, **kwargs):
    with transaction.atomic(), awa.testing.capture() as jobs:
        task.enqueue(*args, **kwargs)
        [job] = jobs.enqueued(connection)
        transaction.set_rollback(True)
    return job.key

assert key_of(plain, 17) == key_of(declared, 17) == key_of(hidden, order=17) == "17-3"
for args, kwargs in [([17], {}), ([17], {"zone": 4}), ([], {"pk": 17})]:
    with raises(awa.InvalidArgument, "pass order by name"):
        hidden.enqueue(*args, **kwargs)

results = [plain.enqueue(17, zone=4), declared.enqueue(17, zone=4), hidden.enqueue(order=17, zone=4), unkeyed.enqueue(17, zone=4)]
jobs = [job_of(it) for it in results]
assert not args_of(jobs[3]).keys() & {"client", "order"}
assert (select("order=17"), select("zone=4")) == (jobs[:3], jobs)
work(*results)
assert [it.return_value for it in results] == [17] * 4
""")
    assert "differs" not in ended.stderr


def test_a_job_without_a_copy_of_its_ordering_argument_fails(shop):
    route = """
@task(queue_name="QUEUE", takes_context=True, priority=5)
def route(context, priority, backend):
    return [priority, backend, context.task_result.task.priority]
"""
    shop.write(TASKS + DECORATED + route).run("""
def check(name, ordered, failing):
    work(*ordered, *failing)
    assert [it.status for it in ordered] == ["SUCCESSFUL"] * len(ordered)
    for result in failing:
        assert f'lacks the argument "{name}"' in result.errors[-1].traceback

routed = route.enqueue("high", backend="eu")
assert routed.task.priority == 5
work(routed)
assert routed.return_value == ["high", "eu", 5]

command("limit", "set", "QUEUE", "--order-by", "order")
check("order", [ship.enqueue(17), ship.enqueue(None)], [ship.enqueue(), ship.enqueue("x" * 256), ship.enqueue([1]), unkeyed.enqueue(17)])
command("limit", "remove", "QUEUE")
command("limit", "set", "QUEUE", "--order-by", "priority")
check("priority", [], [route.enqueue("high", "eu")])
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


def test_a_job_with_the_copied_defaults_of_an_earlier_release_runs(shop):
    ended = shop.run("""
copies = {"order": 18, "region": "eu", "scale": 10**23, "$awa.copies": "618cfd6c"}
job = awa.enqueue(connection, "QUEUE", "shop.tasks.ship", {"args": [18], "kwargs": {}, "secret": "0" * 32, **copies})
work()
assert ship.get_result(f"{job.id}-{'0' * 32}").return_value == [18, "eu"]
""")
    assert "differs" not in ended.stderr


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
*_, last = sync.enqueue(0, 7), sync.enqueue(1, account=7), sync.enqueue(2, 7), sync.enqueue(account=7, step=3)
finish(last)
""")


def test_no_default_is_stored(shop):
    export = """
from django.conf import settings

class Masked(str): pass

@task(queue_name="QUEUE")
def export(dsn=settings.DSN, token=Masked(settings.DSN), hook="https://chat.example/hunter2", *, word="hunter2", pin=2048):
    return dsn == settings.DSN
"""
    ended = shop.write(TASKS + export, "DSN = 'user=ada password=hunter2'").run("""
default, passed = export.enqueue(), export.enqueue("replica", "x")
stored = [args_of(job_of(default)), args_of(job_of(passed))]
assert "hunter2" not in str(stored) and not any("pin" in it for it in stored), stored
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
