"""Results, signals, dependencies, hooks and batches."""

import shlex
import subprocess
import sys
from contextlib import closing
from datetime import datetime, timedelta, timezone
from os import environ

import drivers
import psycopg
import pytest
from conftest import URL, awa_command

import awa

UNKNOWN = "job_1_" + "0" * 32
LONG = timedelta(minutes=3)
WORKER = """
import awa

async def doubles(attempt):
    attempt.set_result("replaced")
    attempt.set_result({"é": attempt.args * 2})

def fails(attempt):
    attempt.set_result("dropped")
    raise awa.GiveUp("no stock")

def hook(attempt):
    failed = attempt.failed_job
    attempt.set_result([failed.job, failed.state, failed.error])

awa.work({
    "doubles": doubles,
    "fails": fails,
    "hook": hook,
    "returns": lambda attempt: 7,
    "large": lambda attempt: attempt.set_result("x" * 70_000),
    "nan": lambda attempt: attempt.set_result(float("nan")),
})
"""


def work(queue, wrapper=""):
    command = f"{wrapper} {shlex.join([sys.executable, '-c', WORKER])}"
    return ["work", queue, "--reuse", "--drain", "--concurrency=1", "--exec", command]


def signal_token(connection, handle):
    """Only Rust handlers create signals, so this stores one as they do."""
    insert = """insert into awa.promises (job_id, name, kind, secret) values (%s, 'paid', 'signal', gen_random_uuid())
                returning 'signal_' || job_id || '_' || replace(secret::text, '-', '')"""
    return connection.execute(insert, [int(handle.split("_")[1])]).fetchone()[0]


@pytest.mark.parametrize("name", drivers.NAMES)
def test_every_call_runs_in_the_callers_transaction(name, connection):
    awa_command("declare-queue", "workflows")
    job = awa.Job("workflows", "k", {"n": 1}, on_failure=awa.Job("workflows", "hook"))
    with closing(drivers.Driver(name)) as driver:
        with driver.transaction(commit=False):
            lost = driver.call(awa.track, job)
        with pytest.raises(awa.Refused, match="may have expired"), driver.transaction():
            driver.call(awa.result, lost)
        with driver.transaction():
            batch = driver.call(awa.batch, [job, job], on_success=job)
            last = driver.call(awa.track, job, after=[batch.handle, batch.follow_up])
        token = signal_token(connection, last)
        with driver.transaction(commit=False):
            assert driver.call(awa.signal, token, [1]) == "accepted"
        with driver.transaction():
            assert [driver.call(awa.signal, text) for text in (token, token, "nonsense", "\0")] == [
                "accepted", "duplicate", "unknown_token", "unknown_token"
            ]
            assert driver.call(awa.result, last, wait=timedelta(milliseconds=30)) == awa.Result("pending", None, None)
            assert driver.call(awa.batch_progress, batch.handle) == awa.BatchProgress(2, 0, 0, 0)
            assert driver.call(awa.cancel_batch, batch.handle) == 2
    assert awa.result(connection, batch.handle).state == "cancelled"


@pytest.mark.parametrize("name", drivers.NAMES)
def test_a_signal_is_sent_to_an_address(name, connection, queue):
    early, held = f"{queue}/early", f"{queue}/held"
    handle = awa.track(connection, awa.Job(queue, "k"))
    job = int(handle.split("_")[1])
    signal_token(connection, handle)
    connection.execute("select awa.hold_address(%s, 'paid', %s)", [job, held])
    awa_command("cancel", str(job))
    with closing(drivers.Driver(name)) as driver:
        with driver.transaction(commit=False):
            assert driver.call(awa.signal_at, early) == "accepted"
        with driver.transaction():
            outcomes = [driver.call(awa.signal_at, address, {"é": 1}) for address in (early, early, held)]
        assert outcomes == ["accepted", "duplicate", "job_cancelled"]
        for address in ("", "\0"):
            with pytest.raises(awa.Refused, match="address"), driver.transaction():
                driver.call(awa.signal_at, address)
    assert connection.execute("select value from awa.promises where address = %s", [early]).fetchall() == [({"é": 1},)]


def test_a_missing_grant_for_addresses_is_named(connection):
    with connection.transaction(force_rollback=True):
        connection.execute("create role webhook; grant usage on schema awa to webhook; set local role webhook")
        with pytest.raises(awa.NotReady, match="grant execute"):
            awa.signal_at(connection, "order/1")
    with connection.transaction(force_rollback=True):
        connection.execute("create role webhook; grant usage on schema awa to webhook; set local role webhook")
        with pytest.raises(awa.NotReady, match=r"grant execute on function SCHEMA\.send\("):
            awa.send(connection, "order/1")


@pytest.mark.parametrize("name", drivers.NAMES)
def test_messages_are_queued_once_for_each_id(name, connection, queue):
    token = signal_token(connection, awa.track(connection, awa.Job(queue, "k")))
    with closing(drivers.Driver(name)) as driver:
        with driver.transaction(commit=False):
            assert driver.call(awa.send, queue, "rolled back", id="a") == "queued"
        with driver.transaction():
            outcomes = [driver.call(awa.send, queue, {"é": n}, id=id) for n, id in enumerate(["a", "a", None, None])]
            by_token = [driver.call(awa.send_by_token, to, 1, id="a") for to in (token, token, "\0")]
        assert outcomes == ["queued", "duplicate", "queued", "queued"]
        assert by_token == ["queued", "duplicate", "unknown_token"]
        for id in ("", "\0"):
            with pytest.raises(awa.Refused, match="id"), driver.transaction():
                driver.call(awa.send, queue, id=id)
    stored = "select m.value from awa.messages m join awa.promises p using (job_id) where p.address = %s order by m.number"
    assert connection.execute(stored, [queue]).fetchall() == [({"é": 0},), ({"é": 2},), ({"é": 3},)]


@pytest.mark.parametrize("name", ["psycopg", "asyncpg"])
def test_a_follow_up_can_require_success(name, connection, queue):
    good, bad = awa.Job(queue, "doubles", 1), awa.Job(queue, "fails")
    with closing(drivers.Driver(name)) as driver, driver.transaction():
        passed, failed = (driver.call(awa.batch, [good, last], on_success=good) for last in (good, bad))
    awa_command(*work(queue))
    assert awa.result(connection, passed.follow_up).value == {"é": 2}
    assert awa.result(connection, failed.handle) == awa.Result("failed", None, "1 of its 2 members did not succeed")
    assert awa.result(connection, failed.follow_up).state == "cancelled"
    with pytest.raises(ValueError, match="not both"):
        awa.batch(connection, [good], then=good, on_success=good)


def test_handlers_set_results_and_hooks_read_the_error(connection, queue):
    def job(kind, args=None, **options):
        return awa.Job(queue, kind, args, max_attempts=1, **options)

    kinds = ["doubles", "fails", "returns", "large", "nan"]
    doubles, fails, returns, large, nan = (awa.track(connection, job(kind, 21)) for kind in kinds)
    skipped = awa.track(connection, job("returns", on_failure=job("hook"), on_cancel=True), after=[doubles, fails])
    batch = awa.batch(connection, [job("returns"), job("fails")], then=job("doubles", 1))
    awa_command(*work(queue))

    assert awa.result(connection, doubles) == awa.Result("completed", {"é": 42}, None)
    assert awa.result(connection, fails) == awa.Result("failed", None, "no stock")
    assert awa.result(connection, returns) == awa.Result("completed", None, None)
    assert "65536" in awa.result(connection, large).error
    assert "ValueError" in awa.result(connection, nan).error
    assert awa.batch_progress(connection, batch.handle) == awa.BatchProgress(0, 1, 1, 0)
    assert awa.result(connection, batch.follow_up).value == {"é": 2}
    query = "select value from awa.promises join awa.terminal_jobs j using (job_id) where queue = %s and j.kind = 'hook'"
    cancelled = awa.result(connection, skipped)
    assert connection.execute(query, [queue]).fetchall() == [([int(skipped.split("_")[1]), "cancelled", cancelled.error],)]


@pytest.mark.parametrize("name", ["psycopg", "asyncpg"])
def test_a_result_can_be_awaited(name, connection, queue):
    handle = awa.track(connection, awa.Job(queue, "doubles", 2))
    with closing(drivers.Driver(name)) as driver, subprocess.Popen([environ["AWA"], *work(queue)]), driver.transaction():
        assert driver.call(awa.result, handle, wait=LONG).value == {"é": 4}


def test_a_retried_job_is_pending_only_for_a_caller_that_waits(connection, queue):
    handle = awa.track(connection, awa.Job(queue, "doubles", 2))
    job = handle.split("_")[1]
    awa_command("cancel", job)
    assert awa.result(connection, handle, wait=LONG).state == "cancelled"
    awa_command("retry", job)
    with connection.transaction():
        assert awa.result(connection, handle, wait=timedelta(milliseconds=1)) == awa.Result("pending", None, None)
        assert awa.result(connection, handle).state == "cancelled"


def test_a_result_is_not_dropped_silently(connection, queue):
    handle = awa.track(connection, awa.Job(queue, "doubles", 2, max_attempts=1))
    awa_command(*work(queue, wrapper="env -u AWA_RESULT_FILE"))
    assert "AWA_RESULT_FILE" in awa.result(connection, handle).error


def test_a_tracked_job_keeps_its_options(connection, queue):
    job = awa.Job(
        queue, "k", [1], priority=1, max_attempts=3, metadata={"a": 1}, tags=("t",),
        deadline=timedelta(days=36_000, seconds=2, microseconds=5_000),
        run_at=datetime(2100, 1, 1, tzinfo=timezone(timedelta(hours=2))),
    )
    awa.enqueue_many(connection, [job])
    awa.track(connection, job)
    query = "select args, priority, max_attempts, run_at, payload - 'tracked' from awa.live_jobs where queue = %s"
    plain, tracked = connection.execute(query, [queue]).fetchall()
    assert plain == tracked


def test_invalid_calls_are_rejected(connection, queue):
    job = awa.Job(queue, "k")
    with pytest.raises(awa.Refused, match="key"):
        awa.track(connection, awa.Job(queue, "k", key="a"))
    with pytest.raises(awa.Refused, match=r"awa\.track"):
        awa.enqueue(connection, queue, "k", on_failure=job)
    with pytest.raises(awa.Refused, match="may have expired"):
        awa.track(connection, job, after=[UNKNOWN])
    with pytest.raises(TypeError, match="list of handles"):
        awa.track(connection, job, after=UNKNOWN)
    with pytest.raises(ValueError, match="on_failure"):
        awa.Job(queue, "k", on_cancel=True)
    assert awa.counts(connection, queue).available == 0

    handle = awa.track(connection, job)
    with psycopg.connect(URL) as frozen:
        frozen.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
        assert awa.result(frozen, handle).state == "pending"
        with pytest.raises(awa.Refused, match="READ COMMITTED"):
            awa.result(frozen, handle, wait=LONG)
