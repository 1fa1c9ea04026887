"""A Django query ends with its attempt, and with its process."""

import os
import select
import signal
import socket
import subprocess
import sys
import threading
from contextlib import closing
from datetime import timedelta
from pathlib import Path

import psycopg
import psycopg2
import pytest
from conftest import awa_command
from queries import UNCHECKED, count, define, enqueue, pgbouncer, unlock, waiting
from workers import lives, shown, until

from awa import _cancel

WAYS = ["execute", "alias", "many", "call", "declare", "fetch", "commit", "copy", "nested", "swallow", "give_up"]
DATABASES = {
    "persistent": {"CONN_MAX_AGE": None},
    "psycopg2": {"CONN_MAX_AGE": None, "is_psycopg2": True},
    "pool": {"OPTIONS": {"pool": {"min_size": 1, "max_size": 40}}},
}
DJANGO_TASKS = """
try:
    from django.tasks import task as django_task
except ImportError:
    from django_tasks import task as django_task
settings.TASKS = {"default": {"BACKEND": "awa.django.Backend", "QUEUES": [os.environ["QUEUE"]]}}
"""


@pytest.fixture
def database(request, connection):
    if request.param == "pgbouncer":
        with pgbouncer(connection.info) as settings:
            yield settings
    else:
        yield DATABASES[request.param]


def cancel(app, jobs):
    """The grace period is too long for a kill to end anything."""
    awa_command("cancel", *map(str, jobs), "--grace-s=600")
    assert {state for state, _ in app.outcomes(jobs)} == {"cancelled"}


@pytest.mark.parametrize("database", [*DATABASES, "pgbouncer"], indirect=True)
def test_a_stop_cancels_each_kind_of_query_and_spares_other_jobs(app, database):
    define(app, **database)
    stopped = enqueue(app, WAYS) + enqueue(app, ["execute"], ["to_thread"])
    late, healthy = enqueue(app, ["late"]), enqueue(app, ["execute"])
    app.start("--concurrency=30")
    until(lambda: waiting(app) == len(stopped + healthy) and len(app.notes("ready")) == len(late))
    # These take over the threads and connections of the stopped jobs.
    healthy += enqueue(app, ["execute"] * 8)
    cancel(app, stopped + late)
    until(lambda: waiting(app) == len(healthy))
    unlock(app)
    assert app.outcomes(healthy) == {("completed", 1): len(healthy)}
    assert count(app, "credits") == len(healthy)


@pytest.mark.parametrize("is_psycopg2", [False, True])
@pytest.mark.parametrize("database", ["pgbouncer"], indirect=True)
def test_an_unanswered_cancel_request_blocks_no_other_task(app, database, is_psycopg2):
    define(app, is_psycopg2=is_psycopg2, **database)
    [stopped] = enqueue(app, ["execute"], ["on_thread"])
    healthy = app.enqueue("wait")
    app.start()
    until(lambda: waiting(app) == 1)
    app.started(2)
    # Open connections keep working, but new connections reach a server that never responds.
    address = Path(database["HOST"], f".s.PGSQL.{database['PORT']}")
    pooler = address.rename(address.with_name("pooler"))
    with socket.socket(socket.AF_UNIX) as silent:
        silent.bind(str(address))
        silent.listen()
        silent.settimeout(120)
        command = subprocess.Popen([os.environ["AWA"], "cancel", str(stopped), "--grace-s=600"])
        request, _ = silent.accept()
        with request:
            app.go()
            assert app.outcomes(healthy) == {("completed", 1): 1}
            # The request times out, and is sent again.
            pooler.replace(address)
            assert app.outcomes([stopped]) == {("cancelled", 1): 1}
    assert (command.wait(120), waiting(app)) == (0, 0)


@pytest.mark.parametrize("database", ["pgbouncer"], indirect=True)
def test_an_exiting_process_finishes_its_cancel_request(app, database):
    source = """
awa._queries._EXIT_TIMEOUT = 0.1
awa._queries._LAST_REQUEST_TIMEOUT = awa._cancel._TIMEOUT = 120
send_cancel = awa._queries.send_cancel
awa._queries.send_cancel = lambda driver: (Path("sent").touch(), send_cancel(driver))

@task
def leaves():
    wait_in_thread._function()
    threading.Thread(target=awa._queries.cancel_all).start()
    while not Path("sent").exists():
        time.sleep(0.02)
    awa._protocol.abandon_jobs()
"""
    define(app, source, **database)
    enqueue(app, ["execute"], ["on_thread"])
    app.enqueue("leaves")
    app.start()
    until(lambda: waiting(app) == 1)
    [process] = app.started(2)
    address = Path(database["HOST"], f".s.PGSQL.{database['PORT']}")
    address.unlink()
    with socket.socket(socket.AF_UNIX) as slow:
        slow.bind(str(address))
        slow.listen()
        slow.settimeout(120)
        app.go()
        request, _ = slow.accept()
        with request:
            assert request.recv(1024)
            assert not select.select([request], [], [], 1)[0], "the process has hung up"
    until(lambda: not lives(process))


@pytest.mark.parametrize("connect", [psycopg.connect, psycopg2.connect], ids=["psycopg", "psycopg2"])
@pytest.mark.parametrize("database", ["pgbouncer"], indirect=True)
def test_unanswered_cancel_requests_do_not_pile_up(connection, database, connect, monkeypatch):
    monkeypatch.setattr(_cancel, "_TIMEOUT", 0.01)
    monkeypatch.setattr(psycopg.capabilities, "has_cancel_safe", lambda: False)
    before = set(threading.enumerate())
    address = Path(database["HOST"], f".s.PGSQL.{database['PORT']}")
    driver = connect(host=database["HOST"], port=database["PORT"], user=connection.info.user, dbname=connection.info.dbname)
    with closing(driver), socket.socket(socket.AF_UNIX) as silent:
        address.unlink()
        silent.bind(str(address))
        silent.listen(20)
        for _ in range(10):
            with pytest.raises(driver.OperationalError, match="respond"):
                _cancel.send_cancel(driver)
        assert len(set(threading.enumerate()) - before) == 4


@pytest.mark.parametrize("mode", [[], ["--process-per-task"]], ids=["threads", "processes"])
def test_an_overdue_query_ends_with_its_attempt(app, mode):
    define(app, **UNCHECKED)
    jobs = enqueue(app, ["execute"], deadline=timedelta(seconds=2))
    app.start(*mode)
    assert app.outcomes(jobs) == {("failed", 1): 2}
    assert waiting(app) == 0
    assert all("deadline" in shown(job) for job in jobs)


def test_a_backend_may_wrap_the_drivers_connection(app):
    source = """
from django.db.backends.postgresql.base import DatabaseWrapper
from sqlalchemy.pool import QueuePool

pool = QueuePool(lambda: connection.Database.connect(**connection.get_connection_params(), autocommit=True))
DatabaseWrapper.get_new_connection = lambda *_: pool.connect()
DatabaseWrapper.init_connection_state = DatabaseWrapper._set_autocommit = lambda *_: None
"""
    define(app, source)
    stopped, healthy = enqueue(app, ["execute"] * 2, ["on_thread"])
    app.start("--concurrency=1")
    until(lambda: waiting(app))
    cancel(app, [stopped])
    unlock(app)
    assert app.outcomes([healthy]) == {("completed", 1): 1}
    assert count(app, "credits") == 1


def test_a_query_cancelled_by_a_shutdown_costs_no_attempt(app):
    source = """
@django_task(queue_name=os.environ["QUEUE"])
def in_django(way):
    globals()[way]()

def swallow_in_loop():
    with connection.cursor() as cursor:
        cursor.execute("select 1")
        for _ in cursor:
            swallow()
"""
    define(app, DJANGO_TASKS + source)
    ways = ["execute", "swallow", "swallow_in_loop", "give_up"]
    jobs = enqueue(app, ways, ["on_thread", "on_loop", "tasks.in_django"], max_attempts=2)
    # The tasks get an eighth of this to respond. A kill would hide a wrong response.
    app.start(f"--concurrency={len(jobs)}", "--grace-s=6")
    until(lambda: waiting(app) == len(jobs))
    app.worker.terminate()
    assert "ERROR awa:" not in app.end()
    until(lambda: waiting(app) == 0)
    unlock(app)
    app.start()
    assert app.outcomes(jobs) == {("completed", 1): len(jobs)}
    assert count(app, "credits") == len(jobs)


def test_a_stopped_task_can_write_a_slow_checkpoint(app):
    define(app)
    jobs = enqueue(app, ["clean_up", "poll"]) + app.enqueue("unwind")
    app.start("--concurrency=5")
    until(lambda: waiting(app) == 2 and len(set(app.notes("ready"))) == 3)
    cancel(app, jobs)
    assert (count(app, "checkpoints"), waiting(app)) == (5, 0)


def test_a_thread_that_outlives_its_task_cannot_start_its_query(app):
    define(app)
    jobs = enqueue(app, ["orphan"], ["to_thread"])
    app.start()
    app.started(1)
    cancel(app, jobs)
    assert app.notes("rejected")


@pytest.mark.parametrize("database", ["psycopg2", "pool"], indirect=True)
def test_an_abandoned_thread_commits_only_its_cleanup(app, database):
    source = """
from concurrent.futures import ThreadPoolExecutor
threads = ThreadPoolExecutor(8)

def wait_in_thread():
    note()
    # Reading `is_stopping` would reveal that the thread knows of the stop.
    while not getattr(awa.current_attempt()._details.stop, "is_abandoned", False):
        time.sleep(0.02)

def in_transaction():
    with transaction.atomic():
        execute()
        wait_in_thread()

def checked_early():
    assert not awa.current_attempt().is_stopping
    in_transaction()

def cleans_up():
    sql("select pg_advisory_lock_shared(18)")
    cursor = connection.cursor()
    wait_in_thread()
    try:
        cursor.callproc("credit")
    finally:
        sql("insert into checkpoints default values")

def deliberate():
    assert not awa.current_attempt().is_stopping
    wait_in_thread()
    if awa.current_attempt().is_stopping:
        sql("insert into checkpoints default values")

def run(way):
    try:
        globals()[way]()
    finally:
        note("end")

@task
async def abandon(way: str):
    asyncio.get_running_loop().set_default_executor(threads)
    await asyncio.to_thread(run, way)

@task
def indirectly(way: str):
    return sync_to_async(run, thread_sensitive=False, executor=threads)(way)

@awa.around_attempt
def wrapper(attempt):
    yield
"""
    define(app, source, **database)
    unlock(app)
    jobs = enqueue(app, ["in_transaction", "checked_early", "cleans_up", "deliberate"], ["abandon", "indirectly"])
    app.start("--concurrency=8")
    app.started(len(jobs))
    cancel(app, jobs)
    assert len(app.notes("end")) == len(jobs)
    assert (count(app, "credits"), count(app, "checkpoints")) == (0, 4)
    until(lambda: count(app, "pg_locks where locktype = 'advisory' and objid = 18") == 0)
    # These reuse the threads.
    assert app.outcomes(enqueue(app, ["commit"] * 8, ["abandon"])) == {("completed", 1): 8}
    assert count(app, "credits") == 8


def test_a_stop_in_a_receiver_keeps_the_tasks_own_failure(app):
    source = """
from importlib import import_module
signals = import_module(django_task.__module__.removesuffix(".base") + ".signals")
signals.task_finished.connect(lambda **_: execute(), weak=False)

@django_task(queue_name=os.environ["QUEUE"])
def fails(way):
    raise awa.GiveUp("no such order") if way == "give_up" else ValueError("no such order")

@django_task(queue_name=os.environ["QUEUE"])
async def fails_on_loop(way):
    fails.func(way)
"""
    define(app, DJANGO_TASKS + source)
    kinds = ["tasks.fails", "tasks.fails_on_loop"]
    jobs = enqueue(app, ["give_up"], kinds, max_attempts=5) + enqueue(app, ["last_attempt"], kinds)
    app.start()
    until(lambda: waiting(app) == len(jobs))
    subprocess.run([os.environ["AWA"], "cancel", *map(str, jobs), "--grace-s=600"], timeout=180, check=False)
    assert app.outcomes(jobs) == {("failed", 1): len(jobs)}
    assert all("no such order" in shown(job) and f"failed (job {job}," in app.output() for job in jobs)


@pytest.mark.parametrize("database", ["pgbouncer"], indirect=True)
def test_a_process_cancels_its_queries_when_the_worker_dies(app, database):
    define(app, **database)
    jobs = enqueue(app, ["execute", "insist", "copy"])
    app.start("--concurrency=6")
    until(lambda: waiting(app) == len(jobs))
    [process] = app.started(len(jobs))
    app.worker.kill()
    until(lambda: not lives(process) and waiting(app) == 0)
    assert "ERROR awa:" not in app.output()


@pytest.mark.parametrize("database", DATABASES, indirect=True)
def test_the_server_aborts_the_queries_of_a_killed_process(app, database):
    define(app, **database)
    jobs = enqueue(app, ["execute", "alias"])
    app.start()
    until(lambda: waiting(app) == len(jobs))
    [process] = app.started(len(jobs))
    app.worker.send_signal(signal.SIGSTOP)
    os.kill(process, signal.SIGKILL)
    until(lambda: waiting(app) == 0)


def test_the_server_checks_connections_with_a_custom_cursor_factory(app):
    source = """
from psycopg2.extras import DictCursor
settings.DATABASES["default"]["OPTIONS"] = {"cursor_factory": DictCursor}

def show():
    assert sql("show client_connection_check_interval") == [["250ms"]]
"""
    define(app, source, is_psycopg2=True)
    jobs = enqueue(app, ["show"])
    app.start()
    assert app.outcomes(jobs) == {("completed", 1): 2}


def test_a_query_ends_without_the_handshake(app):
    define(app, "sql('select 1')\nawa.work({'credit': lambda _: execute()})", CONN_MAX_AGE=None)
    jobs = app.enqueue("credit")
    command = [os.environ["AWA"], "work", app.queue, "--reuse", "--exec", f"{sys.executable} tasks.py"]
    app.worker = subprocess.Popen(command, cwd=app.directory, env={**os.environ, "QUEUE": app.queue})
    until(lambda: waiting(app) == 1)
    cancel(app, jobs)
    until(lambda: waiting(app) == 0)


@pytest.mark.parametrize("database", ["pgbouncer"], indirect=True)
def test_no_setting_leaks_through_a_pooler_or_overrides_the_project(app, database):
    info = app.connection.info
    source = f"""
settings.DATABASES["other"].update({UNCHECKED!r}, HOST={info.host!r}, PORT={info.port}, AUTOCOMMIT=False)

def show():
    assert [sql("show client_connection_check_interval", alias) for alias in connections] == [[("0",)]] * 2
"""
    define(app, source, **database)
    jobs = enqueue(app, ["show"])
    app.start()
    assert app.outcomes(jobs) == {("completed", 1): 2}


@pytest.fixture
def absent_standby(connection):
    """Only sessions that set `synchronous_commit = on` wait for the standby."""
    # The reload can reach this session in the middle of a statement, too late for its commit.
    connection.execute("set synchronous_commit = local")
    connection.execute("alter system set synchronous_commit = local")
    connection.execute("alter system set synchronous_standby_names = absent")
    connection.execute("select pg_reload_conf()")
    yield
    connection.execute("alter system reset synchronous_standby_names")
    connection.execute("alter system reset synchronous_commit")
    connection.execute("select pg_reload_conf()")


@pytest.mark.parametrize("is_psycopg2", [False, True])
def test_a_cancelled_wait_for_the_standby_is_not_a_success(app, absent_standby, is_psycopg2):
    source = """
def replicate():
    sql("set synchronous_commit = on")
    # The first commits succeed if the server has yet to reload its settings.
    while True:
        with transaction.atomic():
            sql("insert into credits default values")
        note("confirmed")
"""
    define(app, source, is_psycopg2=is_psycopg2)
    jobs = enqueue(app, ["replicate"], ["on_thread"])
    app.start()
    until(lambda: count(app, "pg_stat_activity where wait_event = 'SyncRep'"))
    confirmed = app.notes("confirmed")
    cancel(app, jobs)
    assert app.notes("confirmed") == confirmed


def test_only_async_tasks_share_a_process(app):
    source = """
@django_task(queue_name=os.environ["QUEUE"])
async def waits():
    await wait()
"""
    define(app, DJANGO_TASKS + source)
    shared = app.enqueue("wait", 2) + app.enqueue("tasks.waits", 2)
    app.enqueue("wait_in_thread", 2)
    app.start("--process-per-task", "--concurrency=6")
    assert len(app.started(6)) == 3
    assert len({process for job, process in app.notes() if job in shared}) == 1
