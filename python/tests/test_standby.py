"""A call that commits by itself raises if its wait for the synchronous standby is cancelled."""

import asyncio
import logging
import re
import threading
import time
from collections import deque
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path

import asyncpg
import django.db
import psycopg
import psycopg2
import pytest
import sqlalchemy
from conftest import URL, awa_command
from drivers import NAMES, Driver
from test_django_tasks import PRELUDE, project, run_script  # noqa: F401

import awa
from awa._standby import _PHRASES

WAITING = "from pg_stat_activity where wait_event = 'SyncRep'"
WRITE = "select pg_logical_emit_message(true, 'test', '')"
ERRORS = {
    "psycopg": psycopg.errors.QueryCanceled,
    "psycopg2": psycopg2.errors.QueryCanceled,
    "asyncpg": asyncpg.QueryCanceledError,
    "django": django.db.OperationalError,
    "sqlalchemy": sqlalchemy.exc.OperationalError,
}
# Stands in for Awa's function, to send the notices that a trigger might.
NOISY = """
create schema noisy;
create function noisy.retry(count bigint) returns bigint language plpgsql as $$
begin
  raise notice 'noted' using errcode = 'APP01';
  for n in 1..count loop
    raise warning 'synchronous replication is slow' using detail = n;
  end loop;
  perform pg_logical_emit_message(true, 'test', '');
  return count;
end $$"""
warn = awa.Schema("noisy").retry


def until(condition):
    deadline = time.monotonic() + 180
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.005)


@contextmanager
def cancelling():
    """Cancel every wait for the standby, once: a second signal could hit the session's next statement."""
    stop = threading.Event()

    def watch():
        seen = set()
        while not stop.wait(0.005):
            for pid, xid in set(watchdog.execute(f"select pid, backend_xid {WAITING} and backend_xid is not null")) - seen:
                seen.add((pid, xid))
                watchdog.execute(f"select pg_cancel_backend(pid) {WAITING} and pid = %s", [pid])

    with psycopg.connect(URL, autocommit=True) as watchdog, ThreadPoolExecutor() as threads:
        done = threads.submit(watch)
        try:
            yield
        finally:
            stop.set()
            done.result()


@pytest.fixture(scope="module", autouse=True)
def absent_standby():
    """Only sessions that set `synchronous_commit = on` wait for the standby."""
    awa_command("declare-queue", "standby")
    with psycopg.connect(URL, autocommit=True) as admin:
        admin.execute(NOISY)
        try:
            admin.execute("alter system set synchronous_commit = local")
            admin.execute("alter system set synchronous_standby_names = absent")
            admin.execute("select pg_reload_conf()")
            with waiting("psycopg2") as probe, cancelling():
                until(lambda: probe.execute(WRITE) or probe.connection.notices)
            yield
        finally:
            admin.execute("alter system reset synchronous_standby_names")
            admin.execute("alter system reset synchronous_commit")
            admin.execute("select pg_reload_conf()")
            admin.execute("drop schema noisy cascade")


@contextmanager
def waiting(name):
    with closing(Driver(name, autocommit=True)) as driver:
        driver.execute("set synchronous_commit = on")
        yield driver


def assert_unknown(driver, function, *args):
    with pytest.raises(ERRORS[driver.name.split("-")[0]], match="standby") as raised:
        driver.call(function, *args)
    assert awa.is_outcome_unknown(raised.value)


@pytest.mark.parametrize("name", NAMES)
def test_a_cancelled_wait_leaves_the_outcome_unknown(name):
    job = awa.Job("standby", "k")
    with waiting(name) as driver, cancelling():
        assert_unknown(driver, awa.enqueue_once, name, job)

        driver.execute("set client_min_messages = error")
        assert_unknown(driver, awa.enqueue_once, name, job)
        driver.execute("do $$ begin assert current_setting('client_min_messages') = 'error'; end $$")
        driver.execute("reset client_min_messages")

        # The application's own cancelled wait doesn't count, and neither do other warnings.
        driver.execute(WRITE)
        driver.execute("set synchronous_commit = local")
        assert driver.call(warn, 2) == 2
        assert driver.call(awa.enqueue_once, name, job).outcome == "repeated"


def test_a_call_in_a_transaction_changes_no_setting(connection):
    connection.execute("set client_min_messages = error")
    with connection.transaction():
        warn(connection, 1)
        assert connection.execute("show client_min_messages").fetchone() == ("error",)


@pytest.mark.filterwarnings("error::asyncpg.InterfaceWarning")
@pytest.mark.parametrize("name", ["psycopg", "asyncpg-pooled"])
def test_the_applications_handler_receives_every_notice(name):
    states = []

    def handler(*arguments):
        states.append(arguments[-1].sqlstate)

    with waiting(name) as driver, cancelling():
        (driver.connection.add_log_listener if driver.pool else driver.connection.add_notice_handler)(handler)
        assert_unknown(driver, warn, 1)
        if driver.pool:
            driver.connection.remove_log_listener(handler)
    assert states == ["APP01", "01000", "01000"]


@pytest.mark.parametrize(("notices", "kept"), [(["old"] * 50, 50), (deque(["old"]), 63), (deque(maxlen=0), 0)])
def test_psycopg2_keeps_its_notices(notices, kept):
    with waiting("psycopg2") as driver, cancelling():
        driver.connection.notices = notices
        assert_unknown(driver, warn, 60)
        assert driver.connection.notices is notices
    assert len(notices) == kept
    assert not kept or "60" in notices[-2]


def test_sqlalchemy_logs_each_notice_once(caplog):
    with waiting("sqlalchemy-psycopg2-connection") as driver, cancelling():
        caplog.set_level(logging.INFO, "sqlalchemy.dialects.postgresql")
        assert_unknown(driver, warn, 1)
        assert len(caplog.records) == 3
        driver.execute("select")
        assert len(caplog.records) == 3


def test_psycopg2_recognises_a_translated_warning(connection):
    # Not every server is built with translations.
    connection.execute("""
        create function noisy.notify_workers(text) returns void language plpgsql
        as $$ begin raise warning '%', $1; end $$""")
    with waiting("psycopg2") as driver:
        text = "отмена ожидания синхронной репликации по запросу пользователя"
        assert_unknown(driver, awa.Schema("noisy").notify_workers, text)


def test_sqlx_recognises_the_same_translations():
    source = (Path(__file__).parents[2] / "sqlx/src/standby.rs").read_text("utf-8")
    assert tuple(re.findall(r'^    "(.*)",$', source, re.MULTILINE)) == _PHRASES


def test_asyncpg_ignores_the_late_warning_of_a_cancelled_coroutine(connection):
    async def scenario(own):
        earlier = asyncio.ensure_future(own.execute(f"set local synchronous_commit = on; {WRITE}"))
        await asyncio.to_thread(until, lambda: connection.execute(f"select pid {WAITING}").fetchall())
        earlier.cancel()
        await asyncio.wait([earlier])
        assert await warn(own, 1) == 1

    with closing(Driver("asyncpg")) as driver:
        driver.call(scenario)


def test_coroutines_can_share_a_connection():
    async def scenario(shared):
        return await asyncio.gather(*(warn(shared, 1) for _ in range(3)), return_exceptions=True)

    with waiting("psycopg-async") as driver, cancelling():
        assert [type(error) for error in driver.call(scenario)] == [ERRORS["psycopg"]] * 3


@pytest.mark.parametrize("name", ["psycopg", "psycopg2"])
def test_threads_can_share_a_connection(name):
    with waiting(name) as driver, cancelling(), ThreadPoolExecutor(4) as threads:
        list(threads.map(lambda _: assert_unknown(driver, warn, 1), range(8)))
        assert type(getattr(driver.connection, "notices", [])) is list


@pytest.mark.parametrize("library", ["psycopg", "psycopg2"])
def test_django_tasks_and_schedules(library, project):  # noqa: F811
    script = """
from django.core.management import call_command
from django.db import OperationalError
from shop.tasks import fail

def wait_in_transactions(execute, sql, parameters, many, context):
    if "remove_schedule" in sql:
        execute("set synchronous_commit = on", None, False, context)
    return execute(sql, parameters, many, context)

awa.set_schedule(connection, "django:gone", "0 0 1 1 *", awa.Job("QUEUE", "gone"))
connection.cursor().execute("set client_min_messages = error")
for call in (lambda: call_command("migrate"), fail.enqueue):
    with connection.execute_wrapper(wait_in_transactions), pytest.raises(OperationalError, match="standby") as raised:
        call()
    assert awa.is_outcome_unknown(raised.value)
"""
    with open(project / "settings.py", "a") as settings:
        settings.write("INSTALLED_APPS += ['awa.django']")
    choice = "import sys; sys.modules['psycopg'] = None" if library == "psycopg2" else ""
    with cancelling():
        run_script(project, choice + PRELUDE + script)
