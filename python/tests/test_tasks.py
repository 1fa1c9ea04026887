"""Typed tasks, the arguments that calls reject, and `awa.testing`."""

import enum
import re
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from typing import Any, Literal, NamedTuple, NewType, TypedDict
from uuid import UUID, uuid4

import psycopg
import pydantic
import pytest
from conftest import URL

import awa
import awa.testing
from awa._attempt import attempt_of

NOON = datetime(2100, 1, 1, 12, 0, 0, 1, tzinfo=timezone(timedelta(hours=2)))
OrderId = NewType("OrderId", UUID)


class Colour(enum.Enum):
    RED = 1


@dataclass(frozen=True)
class Line:
    price: Decimal
    parts: "list[Line]" = field(default_factory=list)


@dataclass(frozen=True)
class Discounted(Line):
    percent: int = 0


class Customer(pydantic.BaseModel):
    id: UUID = pydantic.Field(alias="customerId")
    since: date
    credit: Decimal


class Login(pydantic.BaseModel):
    password: pydantic.SecretStr


class Point(NamedTuple):
    x: float
    on: date


class Shipment(TypedDict):
    at: datetime


def echo_of(hint, **options):
    def echo(value):
        return value

    echo.__annotations__ = {"value": hint, "return": hint}
    return awa.task(kind="echo", **options)(echo)


@pytest.fixture
def jobs(connection):
    connection.execute("select awa.declare_queue('tasks')")
    with awa.testing.capture() as jobs:
        yield jobs


@pytest.mark.parametrize(
    ("hint", "value"),
    [
        (Line, Line(Decimal("0.10"), [Line(Decimal("1E+30"))])),
        (Customer, Customer(customerId=uuid4(), since=date(2020, 2, 29), credit=Decimal("1.50"))),
        (OrderId, uuid4()),
        (datetime, NOON),
        (tuple[date, time, timedelta], (NOON.date(), NOON.time(), timedelta(days=400, microseconds=1))),
        (dict[UUID, set[Colour]], {uuid4(): {Colour.RED}}),
        (dict[int, bytes], {17: b"\0\xff"}),
        (list[datetime | date | None], [NOON, NOON.date(), None]),
        (list[str | int | float | UUID], ["17", 17, 1.5, uuid4()]),
        (list[Line | Discounted], [Line(Decimal(1)), Discounted(Decimal(1), [], 5)]),
        (Sequence[Point], [Point(1e22, NOON.date())]),
        (Shipment, {"at": NOON}),
        (Literal["a", 1], 1),
        (Any, {"a": [1, None, "\\u0000"]}),
    ],
)
def test_a_value_survives_the_round_trip(connection, jobs, hint, value):
    received = []

    def keep(value):
        received.append(value)

    keep.__annotations__ = {"value": hint}
    awa.task(kind="keep", queue="tasks")(keep).enqueue(connection, value)
    jobs.run(connection)
    assert repr(received) == repr([value])


@pytest.mark.parametrize(
    ("hint", "value", "message"),
    [
        (int, "17", "value must be int, not str '17'"),
        (date, NOON, "value must be date, not datetime"),
        (Line, Line(0.1), "value.price must be Decimal, not float"),
        (Line, Discounted(Decimal(1)), "value must be Line, not Discounted"),
        (list[Line] | None, [Line(None)], "value[0].price must be Decimal, not None"),
        (Any, {"id": uuid4()}, "value['id'] is UUID"),
        (dict, {1: 2}, "value has the key 1"),
        (float, float("nan"), "value is nan"),
        (str, "\0", "value contains NUL"),
        (UUID | str, str(uuid4()), "would be read as UUID"),
        (Login, Login(password="x"), "value.password does not survive"),
        (complex, 1j, "value has the type complex"),
    ],
)
def test_a_value_that_would_change_is_rejected(hint, value, message):
    with pytest.raises(awa.InvalidArgument, match=re.escape(message)):
        echo_of(hint).job(value)


def test_the_return_value_is_the_result(connection, queue, tmp_path):
    (tmp_path / "totals.py").write_text(
        "import awa, decimal\n"
        "@awa.task(kind='echo')\n"
        "async def double(value: decimal.Decimal) -> decimal.Decimal: return value * 2\n"
    )
    echo = echo_of(Decimal, queue=queue)
    handle = awa.track(connection, echo.job(Decimal("1.10")))
    assert echo.result(connection, handle) == awa.TaskResult("pending", None, None)
    subprocess.run([sys.executable, "-m", "awa", "work", "totals", "--queue", queue, "--drain"], cwd=tmp_path, check=True)
    assert repr(echo.result(connection, handle)) == repr(awa.TaskResult("completed", Decimal("2.20"), None))


TYPED = """
import awa

class Connection:
    def close(self) -> None: ...

class AsyncConnection:
    async def close(self) -> None: ...

@awa.task(queue="mail")
def send(to: str) -> int: return 1

@awa.task
async def fetch(url: str) -> bytes: return b""

async def main(sync: Connection, other: AsyncConnection) -> None:
    number: int = send("ada") + send.using(key="k").enqueue(sync, to="ada").id + (await fetch.enqueue(other, "u")).id
    body: bytes | None = fetch.result(sync, "handle").value or await fetch("u")
    send.enqueue(sync, to=17)  # wrong
    send.job()  # wrong
    send.using(deadline=30)  # wrong
    text: str | None = send.result(sync, "handle").value  # wrong
    fetch.enqueue(other, "u")  # wrong
"""


def test_mypy_checks_calls(tmp_path):
    (tmp_path / "typed.py").write_text(TYPED)
    checked = subprocess.run([sys.executable, "-m", "mypy", "--strict", "typed.py"], cwd=tmp_path, capture_output=True, text=True, check=False)
    lines = (tmp_path / "typed.py").read_text().splitlines()
    wrong = {str(number) for number, line in enumerate(lines, 1) if line.endswith("# wrong")}
    assert set(re.findall(r"typed.py:(\d+): error", checked.stdout)) == wrong, checked.stdout


JOB = awa.Job("default", "k")


@pytest.mark.parametrize(
    ("name", "call"),
    [
        *(
            (name, lambda c, name=name, value=value: awa.enqueue(c, **{"queue": "default", "kind": "k", name: value}))
            for name, values in {
                "deadline": [30, 1.5, "soon"],
                "period": [60],
                "run_at": ["tomorrow", NOON.date(), timedelta(1)],
                "priority": ["high", 1.5, True, 2**40],
                "max_attempts": [[3]],
                "queue": [["mail"], b"mail", "\udc80"],
                "kind": [print],
                "key": [("order", 17)],
                "tags": ["red", [["red"]]],
                "metadata": ["x", {"id": uuid4()}],
                "args": [{"id": uuid4()}, float("inf"), "\0", "\udc80"],
                "on_failure": ["alert"],
            }.items()
            for value in values
        ),
        ("jobs", lambda c: awa.enqueue_many(c, JOB)),
        ("jobs", lambda c: awa.enqueue_many(c, [{"kind": "k"}])),
        ("job", lambda c: awa.enqueue_once(c, "token", "k")),
        ("job", lambda c: awa.cancel(c, awa.Enqueued(1, "new"))),
        ("grace", lambda c: awa.cancel(c, 1, 30)),
        ("job", lambda c: awa.track(c, "k")),
        ("after", lambda c: awa.track(c, JOB, after=[awa.Batch("h", None)])),
        ("then", lambda c: awa.batch(c, [JOB], then="k")),
        ("wait", lambda c: awa.result(c, "handle", wait=5)),
        ("handle", lambda c: awa.batch_progress(c, awa.Batch("h", None))),
        ("token", lambda c: awa.signal(c, None)),
        ("catch_up", lambda c: awa.set_schedule(c, "n", "* * * * *", JOB, catch_up="all")),
        ("zone", lambda c: awa.set_schedule(c, "n", "* * * * *", JOB, zone=timezone.utc)),
        ("retries", lambda c: awa.task(retries=3)(lambda: None)),
    ],
)
def test_bad_input_names_its_argument(connection, name, call):
    with pytest.raises(awa.Refused, match=rf"^(each of )?{name}\b"):
        call(connection)


def test_forms_that_postgresql_converts_still_work(connection):
    with connection.transaction(force_rollback=True):
        assert awa.enqueue(connection, "default", "k", deadline="30 s", priority="1", key=NOON.date()).outcome == "new"


@awa.task(queue="tasks", max_attempts=2)
def step(name: str, then: str | None = None) -> str:
    if name == "fail":
        raise RuntimeError(awa.current_attempt().attempts_left)
    if then:
        with psycopg.connect(URL) as connection:
            step.enqueue(connection, then)
    return name


def results(attempts):
    return [attempt.result for attempt in attempts]


@pytest.mark.parametrize("_repeat", [1, 2])
def test_a_test_sees_only_its_own_jobs_keys_and_tokens(connection, jobs, _repeat):
    keyed = step.using(key="order-17", tags=["red"])
    assert [keyed.enqueue(connection, "a").outcome for _ in range(2)] == ["new", "exists"]
    assert [awa.enqueue_once(connection, "t", step.job("b")).outcome for _ in range(2)] == ["new", "repeated"]
    with connection.transaction(force_rollback=True):
        step.enqueue(connection, "rolled back")
    assert jobs.enqueued(connection) == [keyed.job("a"), step.job("b")]
    assert results(jobs.run(connection)) == ["a", "b"]
    assert jobs.enqueued(connection) == []
    assert keyed.enqueue(connection, "again").outcome == "new"


def test_jobs_run_in_the_order_that_a_worker_allows(connection, jobs):
    with connection.transaction(force_rollback=True):
        later = awa.track(connection, step.using(run_at=NOON).job("later"))
        batch = awa.batch(connection, [step.job("member")], then=step.job("follow-up"))
        awa.track(connection, step.job("last"), after=[later, batch.follow_up])
        awa.enqueue(connection, "tasks", "plain", 17)
        plain = {"plain": lambda attempt: attempt.set_result(attempt.args)}
        assert results(jobs.run(connection, plain)) == ["member", 17, "follow-up"]
        assert results(jobs.run(connection, scheduled=True)) == ["later", "last"]


def test_a_failure_is_raised_until_no_attempt_is_left(connection, jobs):
    awa.track(connection, step.job("never"), after=[awa.track(connection, step.job("fail"))])
    for left in "10":
        with pytest.raises(RuntimeError, match=left):
            jobs.run(connection)
    assert jobs.run(connection) == []


async def test_an_async_test_runs_jobs_and_those_that_they_enqueue(jobs):
    async with await psycopg.AsyncConnection.connect(URL) as connection:
        await step.enqueue(connection, "first", then="second")
        assert await jobs.enqueued(connection) == [step.job("first", then="second")]
        assert results(await jobs.run(connection)) == ["first", "second"]


def test_a_scheduled_attempt_has_its_period():
    line = {"job": 1, "kind": "k", "attempt": 1, "args": None}
    line |= {"queue": "q", "max_attempts": 1, "metadata": {}, "tags": []}
    plain = attempt_of(line)
    assert (plain.previous_due_at, plain.due_at) == (None, None)
    scheduled = attempt_of({**line, "previous_due_at_us": 0, "due_at_us": 82_800_000_000})
    assert scheduled.previous_due_at == datetime(1970, 1, 1, tzinfo=timezone.utc)
    assert scheduled.due_at == datetime(1970, 1, 1, 23, tzinfo=timezone.utc)
