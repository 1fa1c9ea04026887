"""An error says whether its call may have committed, on every kind of connection."""

import asyncio
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import asyncpg
import psycopg
import pytest
from conftest import URL
from drivers import NAMES, Driver

import awa


@contextmanager
def interrupted(connection, function):
    """Block the next call, and then apply `function` to its session."""

    def interrupt(holder):
        query = f"select {function}(pid) from pg_stat_activity where %s = any (pg_blocking_pids(pid))"
        deadline = time.monotonic() + 180
        while not connection.execute(query, [holder]).fetchall():
            assert time.monotonic() < deadline
            time.sleep(0.01)

    with psycopg.connect(URL) as holder, ThreadPoolExecutor() as threads:
        holder.execute("lock table awa.queue_lanes")
        done = threads.submit(interrupt, holder.info.backend_pid)
        yield
        done.result()


def error_of(driver, function, *args):
    with pytest.raises(Exception, match=r".") as raised:
        driver.call(function, *args)
    return raised.value


@pytest.mark.parametrize("name", NAMES)
def test_only_an_interrupted_write_in_autocommit_mode_has_an_unknown_outcome(name, connection, queue):
    with closing(Driver(name)) as driver, driver.transaction(commit=False), interrupted(connection, "pg_cancel_backend"):
        in_transaction = error_of(driver, awa.enqueue, queue, "k")
    assert not awa.is_outcome_unknown(in_transaction)

    with closing(Driver(name, autocommit=True)) as driver:
        assert not awa.is_outcome_unknown(error_of(driver, awa.enqueue, "undeclared", "k"))
        assert not awa.is_outcome_unknown(error_of(driver, awa.enqueue, queue, "k", object()))
        with interrupted(connection, "pg_cancel_backend"):
            assert not awa.is_outcome_unknown(error_of(driver, awa.counts, queue))
        with interrupted(connection, "pg_cancel_backend"):
            cancelled = error_of(driver, awa.enqueue, queue, "k")
        assert awa.is_outcome_unknown(cancelled)
        assert type(cancelled) is type(in_transaction)
        with interrupted(connection, "pg_terminate_backend"):
            assert awa.is_outcome_unknown(error_of(driver, awa.track, awa.Job(queue, "k")))


def test_a_transaction_block_suspends_autocommit(connection, queue):
    with closing(Driver("psycopg", autocommit=True)) as driver, interrupted(connection, "pg_cancel_backend"):
        driver.connection.execute("begin")
        assert not awa.is_outcome_unknown(error_of(driver, awa.enqueue, queue, "k"))


def test_a_callers_timeout_leaves_the_outcome_unknown(connection, queue):
    with closing(Driver("asyncpg")) as driver, connection.transaction():
        connection.execute("lock table awa.queue_lanes")
        with pytest.raises(asyncio.TimeoutError) as raised:
            driver.wait(asyncio.wait_for(awa.enqueue(driver.connection, queue, "k"), 0.1))
    assert awa.is_outcome_unknown(raised.value)


def test_a_closed_connection_raises_its_own_error_and_stores_nothing(queue):
    with closing(Driver("asyncpg")) as driver:
        driver.connection.terminate()
        error = error_of(driver, awa.enqueue, queue, "k")
    assert isinstance(error, asyncpg.InterfaceError)
    assert not awa.is_outcome_unknown(error)
