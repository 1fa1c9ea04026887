"""The calls that a task sends to threads harm no later task."""

import threading
from concurrent.futures import wait
from datetime import timedelta

import pytest
from queries import UNCHECKED, count, define, enqueue, unlock, waiting
from workers import lives, until

from awa import _threads

HANGS = """
awa._threads._CAPACITY = 2
awa._threads._ABANDONED_MAX = 12

@task
async def times_out():
    call = asyncio.ensure_future(asyncio.to_thread(hang._function))
    while f"start {awa.current_attempt().job} " not in Path("notes").read_text():
        await asyncio.sleep(0.02)
    await asyncio.wait_for(call, 0.01)

@task
async def healthy():
    await asyncio.to_thread(note, "healthy")
"""
CREDITS = """
from concurrent.futures import ThreadPoolExecutor
threads = ThreadPoolExecutor(2)

def credit():
    sql("insert into credits default values")

def raw():
    connection.ensure_connection()
    connection.connection.cursor().execute("select credit()")

@task
async def insensitive(way: str):
    await sync_to_async(globals()[way], thread_sensitive=False)()

@task
async def in_executor(way: str):
    await asyncio.get_running_loop().run_in_executor(threads, globals()[way])
"""


def test_hung_calls_block_no_other_task_and_their_process_is_replaced(app):
    app.define(HANGS)
    app.start("--concurrency=1")
    assert app.outcomes(app.enqueue("times_out", 6)) == {("failed", 1): 6}
    assert app.outcomes(app.enqueue("healthy")) == {("completed", 1): 1}
    # After the sixth hung call, the next stop replaces the process.
    assert app.outcomes(app.enqueue("wait", deadline=timedelta(seconds=1))) == {("failed", 1): 1}
    assert app.outcomes(app.enqueue("healthy")) == {("completed", 1): 1}
    [first] = app.started(7)
    assert [process == first for _, process in app.notes("healthy")] == [True, False]
    until(lambda: not lives(first))


def test_the_default_executor_keeps_its_capacity_and_runs_no_cancelled_call(monkeypatch):
    monkeypatch.setattr(_threads, "_CAPACITY", 2)
    monkeypatch.setattr(_threads, "_ABANDONED_MAX", 1)
    gates = [threading.Event() for _ in range(6)]
    with _threads.DefaultExecutor() as executor:
        calls = [executor.submit(gate.wait, 120) for gate in gates]

        def runs_only(*expected):
            until(lambda: [at for at, call in enumerate(calls) if call.running()] == list(expected))

        runs_only(0, 1)
        assert [calls[at].cancel() for at in (2, 0, 0, 1)] == [True, False, False, False]
        runs_only(0, 1, 3)
        gates[0].set()
        runs_only(1, 3, 4)
        gates[1].set()
        runs_only(3, 4)
        failing = executor.submit(int, "one")
        for gate in gates:
            gate.set()
    assert not wait(calls, 0).not_done
    assert isinstance(failing.exception(), ValueError)


def test_the_default_executor_reuses_its_threads():
    with _threads.DefaultExecutor() as executor:
        threads = {call.result() for _ in range(500) for call in [executor.submit(threading.current_thread) for _ in range(4)]}
    assert len(threads) <= _threads._CAPACITY
    with pytest.raises(RuntimeError):
        executor.submit(int)


@pytest.mark.parametrize("is_psycopg2", [False, True])
def test_a_thread_replaces_a_connection_that_was_lost_between_tasks(app, is_psycopg2):
    define(app, CREDITS, is_psycopg2=is_psycopg2, OPTIONS={"application_name": "shop"})
    app.start()
    for _ in range(2):
        jobs = enqueue(app, ["credit"] * 4, ["to_thread", "insensitive", "in_executor"])
        assert app.outcomes(jobs) == {("completed", 1): len(jobs)}
        app.connection.execute("select pg_terminate_backend(pid, 60000) from pg_stat_activity where application_name = 'shop'")


def test_a_thread_returns_its_connection_to_the_pool(app):
    define(app, CREDITS, OPTIONS={"pool": {"min_size": 1, "max_size": 1, "timeout": 20}})
    jobs = enqueue(app, ["credit"] * 4, ["to_thread", "insensitive", "on_thread", "on_loop"])
    app.start()
    assert app.outcomes(jobs) == {("completed", 1): len(jobs)}


def test_a_stop_cancels_a_first_query_on_the_connection_of_the_driver(app):
    define(app, CREDITS, **UNCHECKED)
    jobs = enqueue(app, ["raw"], ["to_thread", "on_thread", "on_loop"], deadline=timedelta(seconds=3))
    neighbour = app.enqueue("wait")
    app.start()
    until(lambda: waiting(app) == len(jobs))
    assert app.outcomes(jobs) == {("failed", 1): len(jobs)}
    assert waiting(app) == 0
    unlock(app)
    app.go()
    assert (app.outcomes(neighbour), count(app, "credits")) == ({("completed", 1): 1}, 0)
