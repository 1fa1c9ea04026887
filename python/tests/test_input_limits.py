"""Drives the table of docs/reference/input-limits.md through Python, as cli/tests/it/input_limits.rs does for the other interfaces."""

import re
from pathlib import Path

import pytest

import awa

PAGE = Path(__file__).parents[2] / "docs/reference/input-limits.md"
UNITS = {"": 1, " KiB": 1 << 10, " MiB": 1 << 20}
LIMITS = {
    name: int(number.replace(",", "")) * UNITS[unit]
    for name, number, unit in re.findall(r"^\| (.+?) \| ([\d,]+)( .iB|) \|", PAGE.read_text(encoding="utf-8"), re.MULTILINE)
}


def name(size):
    return "é" * (size // 2) + "x" * (size % 2)


def array(size):
    """A value whose compact JSON has this size. `json.dumps` adds spaces and escapes to it."""
    word = "я, " + "x" * 93
    count = (size - 4) // 100
    return [word] * count + ["x" * (size - 4 - 100 * count)]


def nested(depth):
    return [nested(depth - 1)] if depth > 1 else []


def enqueue(**settings):
    return lambda db, queue: awa.enqueue(db, queue, **{"kind": "k", **settings})


def signal(value, address=None):
    return lambda db, queue: awa.signal_at(db, address or queue, value)


def schedule(name="s", expression="@yearly", catch_up=1):
    return lambda db, queue: awa.set_schedule(db, name, expression, awa.Job(queue, "k"), catch_up=catch_up)


def track(parents):
    return lambda db, queue: awa.track(db, awa.Job(queue, "k"), after=[awa.track(db, awa.Job(queue, "k")) for _ in range(parents)])


CALLS = {
    "Kind": lambda size: enqueue(kind=name(size)),
    "Tag": lambda size: enqueue(tags=[name(size)]),
    "Unique key": lambda size: enqueue(key=name(size)),
    "Enqueue token": lambda size: lambda db, queue: awa.enqueue_once(db, name(size), awa.Job(queue, "k")),
    "Priority": lambda size: enqueue(priority=size),
    "Attempts": lambda size: enqueue(max_attempts=size),
    "Args": lambda size: enqueue(args=array(size)),
    "Depth of args": lambda size: enqueue(args=nested(size)),
    "Number in args": lambda size: enqueue(args=[10 ** (size - 1)]),
    "Metadata": lambda size: enqueue(metadata={"m": array(size - len('{"metadata":{"m":}}'))}),
    "Depth of metadata": lambda size: enqueue(metadata={"m": nested(size - 1)}),
    "Parents of a job": track,
    "Initial members of a batch": lambda size: lambda db, queue: awa.batch(db, [awa.Job(queue, "k")] * size),
    "Signal": lambda size: signal(array(size)),
    "Depth of a signal": lambda size: signal(nested(size)),
    "Number in a signal": lambda size: signal([10 ** (size - 1)]),
    "Signal address": lambda size: signal(1, name(size)),
    "Schedule name": lambda size: schedule(name=name(size)),
    "Cron expression": lambda size: schedule(expression="0" + " " * (size - 8) + "0 1 1 *"),
    "Catch-up of a schedule": lambda size: schedule(catch_up=size),
}


@pytest.mark.parametrize("what", CALLS)
def test_the_largest_value_is_accepted_and_the_next_is_rejected(what, connection, queue):
    limit = LIMITS[what]
    with connection.transaction(force_rollback=True):
        CALLS[what](limit)(connection, queue)
    with pytest.raises(awa.Refused, match=str(limit)) as rejection:
        CALLS[what](limit + 1)(connection, queue)
    assert len(str(rejection.value)) < 1000


def test_an_oversized_call_is_rejected(connection, queue):
    count = LIMITS["Jobs of one `enqueue_many`"]
    with pytest.raises(awa.Refused, match=str(count)):
        awa.enqueue_many(connection, [awa.Job(queue, "k")] * (count + 1))
    size = LIMITS["Size of those jobs, or of a batch"]
    jobs = [awa.Job(queue, "k", "x" * (size // 16 - 2))] * 16 + [awa.Job(queue, "k", 1)]
    with pytest.raises(awa.Refused, match=str(size)):
        awa.enqueue_many(connection, jobs)
