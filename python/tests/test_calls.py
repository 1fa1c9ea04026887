"""Each call does what the SQL function does, on both kinds of connections."""

import inspect
import os
import subprocess
import time
from datetime import datetime, timedelta, timezone
from typing import Any

import psycopg
import pytest
from conftest import URL, awa_command
from psycopg.rows import dict_row
from workers import until

import awa

Connection = psycopg.Connection[Any]

# The job that was enqueued last, but for its number and the time.
STORED = """
select j.kind, j.args, j.max_attempts, j.lane_id, j.payload, j.run_at, k.key, k.until
  from (select job_id, kind, args, max_attempts, lane_id, payload, null as run_at from awa.ready_entries
         union all
        select job_id, kind, args, max_attempts, lane_id, payload, run_at from awa.deferred_jobs) as j
  left join awa.job_keys k on k.job_id = j.job_id
 order by j.job_id desc, k.key
 limit 1
"""
NOON = datetime(2100, 1, 1, 12, tzinfo=timezone(timedelta(hours=2)))


@pytest.mark.parametrize(
    ("settings", "arguments"),
    [
        ({}, ""),
        ({"args": None}, ", args => 'null'"),
        ({"args": [1, {"a": "ä'\n"}]}, """, args => '[1, {"a": "ä''\\n"}]'"""),
        ({"key": "order-17"}, ", key => 'order-17'"),
        ({"key": "a", "until": "in_turn"}, ", key => 'a', until => 'in_turn'"),
        (
            {"key": "a", "until": "period", "period": timedelta(days=2, microseconds=1)},
            ", key => 'a', until => 'period', period => '48:00:00.000001'",
        ),
        ({"deadline": timedelta(seconds=30)}, ", deadline => '30 s'"),
        ({"priority": 1, "max_attempts": 3, "shard": 0}, ", priority => 1, max_attempts => 3"),
        ({"run_at": NOON}, ", run_at => '2100-01-01 10:00:00+00'"),
        ({"metadata": {"trace": 1.5}, "tags": ["red", "b,\"c"]}, """, metadata => '{"trace": 1.5}', tags => '{red,"b,\\"c"}'"""),
    ],
)
def test_a_job_is_stored_as_by_sql(connection: Connection, queue: str, settings: dict[str, Any], arguments: str) -> None:
    with connection.transaction(force_rollback=True):
        call = f"select outcome from awa.enqueue_job('{queue}', 'k'{arguments})"
        assert connection.execute(call.encode()).fetchone() == ("new",)
        expected = connection.execute(STORED).fetchone()
    with connection.transaction(force_rollback=True):
        assert awa.enqueue(connection, queue, "k", **settings).outcome == "new"
        assert connection.execute(STORED).fetchone() == expected


def test_a_job_belongs_to_the_transaction(connection: Connection, queue: str) -> None:
    with connection.transaction(force_rollback=True):
        awa.enqueue(connection, queue, "k")
    assert awa.counts(connection, queue).available == 0
    with connection.transaction():
        awa.enqueue(connection, queue, "k")
    assert awa.counts(connection, queue) == awa.Counts(1, *[0] * 9)
    awa.notify_workers(connection, queue)


def test_many_jobs_are_enqueued_in_their_order_or_none_is(connection: Connection, queue: str) -> None:
    assert awa.enqueue_many(connection, []) == []
    plain = awa.enqueue_many(connection, [awa.Job(queue, "k")] * 100)
    assert len({job.id for job in plain}) == 100
    keyed = [awa.Job(queue, "k", key=key, tags=["a"] if key == "a" else None) for key in "cabca"]
    told = awa.enqueue_many(connection, keyed)
    assert [job.outcome for job in told] == ["new", "new", "new", "exists", "exists"]
    assert (told[3], told[4]) == (awa.Enqueued(told[0].id, "exists"), awa.Enqueued(told[1].id, "exists"))
    with pytest.raises(awa.Refused, match="priority is 5"):
        awa.enqueue_many(connection, [awa.Job(queue, "k"), awa.Job(queue, "k", priority=5)])
    assert awa.counts(connection, queue).available == 103


def test_one_job_and_several_store_the_same_tags(connection: Connection, queue: str) -> None:
    job = awa.Job(queue, "k", tags=["a", 7])  # type: ignore[list-item]
    for enqueued in awa.enqueue_many(connection, [job]) + awa.enqueue_many(connection, [job, job]):
        stored = connection.execute("select payload -> 'tags' from awa.load_job(%s)", [enqueued.id])
        assert stored.fetchall() == [(["a", "7"],)]


def test_a_token_enqueues_once(connection: Connection, queue: str) -> None:
    job = awa.Job(queue, "bill", 17)
    first = awa.enqueue_once(connection, queue, job)
    assert first.outcome == "new"
    assert awa.enqueue_once(connection, queue, job) == awa.Enqueued(first.id, "repeated")
    with pytest.raises(awa.Refused, match="token has enqueued other jobs"):
        awa.enqueue_once(connection, queue, awa.Job(queue, "bill", 18))
    with pytest.raises(awa.Refused, match="token must not be empty"):
        awa.enqueue_once(connection, None, job)  # type: ignore[call-overload]


async def test_the_same_functions_are_awaited(queue: str) -> None:
    async with await psycopg.AsyncConnection.connect(URL) as connection:
        job = await awa.enqueue(connection, queue, "k", key=queue)
        assert await awa.enqueue_many(connection, [awa.Job(queue, "k", key=queue)]) == [awa.Enqueued(job.id, "exists")]
        assert (await awa.enqueue_once(connection, queue, awa.Job(queue, "k"))).outcome == "new"
        await connection.commit()
        await awa.notify_workers(connection, queue)
        assert (await awa.counts(connection, queue)).available == 2
        with pytest.raises(awa.Refused, match="kind must not be empty"):
            await awa.enqueue(connection, queue, "")


def test_errors_say_what_to_do(connection: Connection, queue: str) -> None:
    with pytest.raises(awa.Refused, match='queue "none" is not declared') as refused:
        awa.enqueue(connection, "none", "k")
    assert "run `awa declare-queue 'none'`" in str(refused.value)
    assert isinstance(refused.value.__cause__, psycopg.errors.InvalidParameterValue)
    with pytest.raises(awa.Refused, match='queue "none" is not declared'):
        awa.counts(connection, "none")
    with pytest.raises(awa.Refused, match='Token "NaN" is invalid'):
        awa.enqueue(connection, queue, "k", float("nan"))
    with pytest.raises(ValueError, match="run_at has no time zone"):
        awa.enqueue(connection, queue, "k", run_at=datetime(2100, 1, 1))
    with pytest.raises(awa.NotReady, match="run `awa migrate`"):
        awa.Schema("nowhere").enqueue(connection, queue, "k")
    connection.execute("create role nobody_yet; set role nobody_yet")
    with pytest.raises(awa.NotReady, match="run `awa grants producer"):
        awa.enqueue(connection, queue, "k")
    connection.execute("reset role; grant usage on schema awa to nobody_yet; set role nobody_yet")
    with pytest.raises(awa.NotReady, match="run `awa grants reader --to 'nobody_yet' . psql`$"):
        awa.counts(connection, queue)
    connection.execute("reset role")
    connection.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
    with connection.transaction():
        with pytest.raises(awa.Refused, match="this one is repeatable read"):
            awa.counts(connection, queue)


def test_requests_are_run_by_a_worker(connection: Connection, queue: str) -> None:
    job = awa.enqueue(connection, queue, "k", run_at=NOON).id
    cancelled = awa.cancel(connection, job)
    assert awa.request_outcome(connection, cancelled) is None
    with subprocess.Popen([os.environ["AWA"], "work", queue, "--exec", "true"]) as worker:
        try:
            assert outcome(connection, cancelled) == "cancelled"
            assert awa.job_state(connection, job) == "cancelled"
            assert outcome(connection, awa.retry(connection, job)) == "retried"
        finally:
            worker.terminate()


def test_erasing_cancels_first(connection: Connection, queue: str) -> None:
    job = awa.enqueue(connection, queue, "k", {"user": queue}, run_at=NOON).id
    other = awa.enqueue(connection, queue, "k", {"user": "other"}, run_at=NOON).id
    assert awa.erase(connection, {"user": queue}) == {"cancelling": [job]}
    with subprocess.Popen([os.environ["AWA"], "work", queue, "--exec", "true"]) as worker:
        try:
            until(lambda: awa.job_state(connection, job) == "cancelled")
        finally:
            worker.terminate()
    assert awa.erase(connection, {"user": queue}) == {"erased": [job]}
    assert [awa.job_state(connection, it) for it in (job, other)] == [None, "scheduled"]
    with pytest.raises(awa.Refused, match="without arrays or empty objects"):
        awa.erase(connection, {})


def outcome(connection: Connection, request: int) -> str:
    """Wait until a worker has run the request."""
    limit = time.monotonic() + 180
    while (told := awa.request_outcome(connection, request)) is None:
        assert time.monotonic() < limit
    return told


def test_a_key_in_an_open_transaction_is_busy(connection: Connection, queue: str) -> None:
    with psycopg.connect(URL) as other:
        awa.enqueue(other, queue, "k", key=queue)
        with pytest.raises(awa.Busy, match="roll back, and try again"):
            awa.enqueue(connection, queue, "k", key=queue)


def test_another_schema_and_the_callers_own_rows(queue: str) -> None:
    name = "my jobs"
    awa_command("--schema", name, "migrate")
    with psycopg.connect(URL, row_factory=dict_row, cursor_factory=psycopg.ClientCursor) as connection:
        mine = awa.Schema(name)
        assert mine.enqueue(connection, "default", "k").outcome == "new"
        assert mine.counts(connection, "default").available == 1
        assert awa.counts(connection, "default").available == 0


def test_the_help_has_the_arguments() -> None:
    arguments = list(inspect.signature(awa.enqueue).parameters)
    assert arguments == ["connection", *inspect.signature(awa.Job).parameters]
    assert "transaction" in (awa.enqueue.__doc__ or "")
