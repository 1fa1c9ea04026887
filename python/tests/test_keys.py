"""A task's key is a template, and drops only true duplicates."""

import enum
import re
from contextlib import closing
from datetime import date
from functools import wraps
from types import SimpleNamespace
from uuid import UUID

import pytest
from django_versions import Shop
from drivers import Driver

import awa
import awa.testing

ID = UUID(int=17)


class Region(str, enum.Enum):
    EU = "eu"


def keyed(key, decorate=lambda function: function):
    def bill(a, b=Region.EU):
        pass

    return awa.task(key=key)(decorate(bill))


def key_of(key, a, b=0):
    """Pass the values as defaults, which need not be JSON."""

    def bill(a=a, b=b):
        pass

    return awa.task(key=key)(bill).job().key


def test_the_decorators_key_is_a_template_and_that_of_using_is_not():
    bill = keyed("order-{a}-{b}")
    assert [bill.job(1).key, bill.job(b="us", a=2).key] == ["order-1-eu", "order-2-us"]
    assert bill.using(priority=1).job(3).key == "order-3-eu"
    assert [bill.using(key=key).job(1).key for key in ("{a}", None)] == ["{a}", None]
    assert keyed("{{a}}").job(1).key == "{a}"


@pytest.mark.parametrize(
    ("key", "a", "b", "expected"),
    [
        ("{a.id}/{b[x]}", SimpleNamespace(id=ID), {"x": date(2030, 1, 2)}, f"{ID}/2030-01-02"),
        ("{a}{b:02}", 2030, 1, "203001"),
        ("{a}-{b}", "acme-corp", 1, "acme-corp-1"),
        ("{a}-{b}", "acme", "x-y", "acme-x-y"),
        ("{a}-{b}", str(ID), "x-y", f"{ID}-x-y"),
        ("{a!r}-{b!r}", "x-y", None, "'x-y'-None"),
        ("{a}", [1, "x"], 0, "[1, 'x']"),
    ],
)
def test_a_key_renders_stable_values(key, a, b, expected):
    assert key_of(key, a, b) == expected


@pytest.mark.parametrize(
    ("key", "a", "b", "message"),
    [
        ("{a}", None, 0, "which is None"),
        ("{a}", object(), 0, "whose text can vary"),
        ("{a!r}", {"x", "y"}, 0, "whose text can vary"),
        ("{a}", [{"x": 1}], 0, "whose text can vary"),
        ("{a}-{b}", "x-y", "z", "a contains the separator '-'"),
        ("{a}--{b}", "x-", "z", "a contains the separator '--'"),
        ("{a.id}", 1, 0, "needs a.id"),
        ("{a:d}", "x", 0, "cannot format"),
    ],
)
def test_an_unstable_or_ambiguous_value_is_rejected(key, a, b, message):
    with pytest.raises(awa.InvalidArgument, match=re.escape(message)):
        key_of(key, a, b)


@pytest.mark.parametrize("key", ["{c}", "{}", "{0}", "{a", "{a!x}", "{a:{b}}", "{a}{b}"])
def test_a_bad_template_is_rejected_when_the_task_is_defined(key):
    with pytest.raises(awa.InvalidArgument, match="^the key"):
        keyed(key)


def test_a_key_under_a_decorator_needs_its_parameter_by_name():
    def with_client(function):
        return wraps(function)(lambda *args, **kwargs: function("client", *args, **kwargs))

    with pytest.raises(awa.InvalidArgument, match="pass b by name"):
        keyed("{b}", with_client).job(17)
    assert keyed("{b}", with_client).job(1, b=17).key == "17"


def in_job(connection, queue, handler, **options):
    """Run a keyed job with this handler, and return the jobs that it has left."""
    with awa.testing.capture() as jobs:
        awa.enqueue(connection, queue, "import", {"page": 1, "ids": [1]}, key="shop", **options)
        left = []

        def handle(attempt):
            if attempt.args["page"] == 1:
                handler(attempt)
                left.extend(job.args for job in jobs.enqueued(connection)[1:])

        assert jobs.run(connection, {"import": handle})
        return left


@pytest.mark.parametrize("name", ["psycopg", "psycopg-async", "psycopg2", "asyncpg", "django", "sqlalchemy-asyncpg-async_session"])
def test_a_job_does_not_absorb_its_next_page(connection, queue, name):
    page = awa.Job(queue, "import", {"page": 2}, key="shop")
    other = awa.Job(queue, "import", {"page": 3}, key="other")

    def handler(attempt):
        for call, *arguments in [(awa.enqueue_many, [page]), (awa.enqueue_many, [other, page]), (awa.enqueue_once, "token", page)]:
            with pytest.raises(awa.Refused, match="^the running job has this unique key"):
                driver.call(call, *arguments)
        same = awa.Job(queue, "import", {"ids": (1,), "page": 1}, key="shop")
        assert [it.outcome for it in driver.call(awa.enqueue_many, [same, other, other])] == ["exists", "new", "exists"]
        assert driver.call(awa.enqueue_once, "token", other).outcome == "exists"

    with closing(Driver(name, autocommit=True)) as driver:
        assert in_job(connection, queue, handler) == [{"page": 3}]


def test_args_that_a_handler_has_changed_in_place_are_other_args(connection, queue):
    def handler(attempt):
        attempt.args["page"] += 1
        with pytest.raises(awa.Refused, match="unique key"):
            awa.enqueue(connection, queue, "import", attempt.args, key="shop")

    # The transaction stays usable.
    with connection.transaction(force_rollback=True):
        assert in_job(connection, queue, handler) == []


@pytest.mark.parametrize("until", ["started", "in_turn"])
def test_a_key_that_the_job_has_released_takes_the_next_page(connection, queue, until):
    def handler(attempt):
        awa.enqueue(connection, queue, "import", {"page": 2}, key="shop", until=until)

    assert in_job(connection, queue, handler, until=until) == [{"page": 2}]


def test_a_django_task_does_not_absorb_its_next_page(tmp_path, queue):
    tasks = """
import awa, awa.django
from django_tasks import task

@task(queue_name="QUEUE")
@awa.django.options(key="shop-{shop}", max_attempts=1)
def load(shop, page):
    assert load.enqueue(page=page, shop=shop).id == load.enqueue(shop, page).id
    load.enqueue(shop, page + 1)

@task(queue_name="QUEUE")
@awa.django.options(key="shop-{shop}", max_attempts=1)
async def aload(shop, page):
    await aload.aenqueue(shop, page + 1)
"""
    Shop(tmp_path, queue).write(tasks).run("""
results = [load.enqueue(7, 1), aload.enqueue(7, 1)]
work(*results)
for result in results:
    [error] = result.errors
    assert "the running job has this unique key" in error.traceback and "page + 1" in error.traceback, error.traceback

with transaction.atomic(), awa.testing.capture() as jobs:
    load.enqueue(8, 1)
    with raises(awa.Refused, "unique key"):
        jobs.run(connection)
    transaction.set_rollback(True)
""")
