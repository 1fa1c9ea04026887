"""Nothing that a task leaves in Django, or in its database session, reaches the next task."""

import os
import subprocess
import sys

import psycopg
import pytest
from conftest import URL
from queries import count, define, enqueue, pgbouncer
from workers import shown, until

POOL = {"pool": {"min_size": 1, "max_size": 1, "timeout": 60}}
DATABASES = {
    "default": {},
    "persistent": {"CONN_MAX_AGE": None},
    "psycopg2": {"CONN_MAX_AGE": 600, "is_psycopg2": True, "OPTIONS": {"assume_role": "shopkeeper", "isolation_level": 3}},
    "prepared": {"CONN_MAX_AGE": None, "OPTIONS": {"assume_role": "shopkeeper", "prepare_threshold": 0, "server_side_binding": True}},
    "pool": {"TIME_ZONE": "Asia/Tokyo", "OPTIONS": POOL},
}
KINDS = ["on_thread", "on_loop", "to_thread", "own_loop"]
STATE = """
from django.db.backends.signals import connection_created
from django.urls import get_script_prefix, get_urlconf, set_script_prefix, set_urlconf
from django.utils import timezone, translation

def on_connect(connection, **_):
    connection.cursor().execute("set lock_timeout = '7s'")

connection_created.connect(on_connect)
# Older releases of asgiref share only values that the process has touched.
translation.deactivate_all()
timezone.activate("UTC")

SESSION = '''
select current_user, current_setting('search_path'), current_setting('TimeZone'), current_setting('lock_timeout'),
       current_setting('client_connection_check_interval'), current_setting('transaction_read_only'),
       current_setting('transaction_isolation'), coalesce(current_setting('shop.tenant', true), ''),
       to_regclass('pg_temp.scratch')::text, (select count(*) from pg_listening_channels()),
       (select count(*) from pg_cursors where is_holdable), (select count(*) from pg_prepared_statements where from_sql),
       (select count(*) from pg_locks where locktype = 'advisory' and pid = pg_backend_pid())'''

def observe():
    of_thread = [translation.get_language(), timezone.get_current_timezone_name(), get_urlconf(), get_script_prefix()]
    of_object = [getattr(connection, "tenant", None), connection.force_debug_cursor, connection.settings_dict.get("TENANT")]
    session = sql(SESSION)
    with transaction.atomic():
        in_transaction = sql(SESSION)
    with open("seen", "a") as file:
        print(of_thread, of_object, session, in_transaction, connection.connection.cursor_factory, file=file)
    with open("sessions", "a") as file:
        print(connection.connection.info.backend_pid, file=file)

def soil():
    observe()
    translation.activate("de")
    timezone.activate("Europe/Berlin")
    set_urlconf("north.urls")
    set_script_prefix("/north/")
    for statement in [
        "set role none", "create temporary table scratch ()", "set role stranger", "set search_path = north",
        "set time zone 'Europe/Berlin'", "set lock_timeout = 1000", "set client_connection_check_interval = 0",
        "set shop.tenant = 'north'", "listen orders", "declare orders cursor with hold for select 1",
        "prepare orders as select 1", "select pg_advisory_lock_shared(18)",
    ]:
        sql(statement)
    driver = connection.connection
    setattr(driver, "read_only" if hasattr(driver, "read_only") else "readonly", True)
    driver.cursor_factory = type("Other", (driver.cursor_factory,), {})
    connection.tenant = connection.settings_dict["TENANT"] = "north"
    connection.force_debug_cursor = True
    connection.execute_wrappers.append(lambda *_: 1 / 0)

def close_early():
    soil()
    connection.close()

def leave_transaction():
    observe()
    sql("begin")
    sql("set role none")
    sql("insert into credits default values")

def leave_atomic():
    observe()
    transaction.atomic().__enter__()
    sql("set role none")
    sql("insert into credits default values")

@task
def own_loop(way: str):
    asyncio.run(sync_to_async(globals()[way])())
"""
WITHOUT_HANDSHAKE = """
from awa._tasks import registered_handlers
awa.work(registered_handlers())
"""


@pytest.fixture(autouse=True)
def roles(connection):
    for role in ("shopkeeper", "stranger"):
        if not connection.execute("select from pg_roles where rolname = %s", [role]).rowcount:
            connection.execute(f"create role {role}")


def run(app, ways, kinds=KINDS):
    """Run the jobs one after another, and return the distinct states in which they started."""
    for kind in kinds:
        for way in ways:
            [job] = enqueue(app, [way], [kind])
            assert app.outcomes([job]) == {("completed", 1): 1}, shown(job)
            until(lambda: count(app, "pg_locks where locktype = 'advisory' and objid = 18") == 0)
    return set(taken(app, "seen"))


def taken(app, name):
    lines = (app.directory / name).read_text().splitlines()
    (app.directory / name).unlink()
    return lines


def check_each_kind(app):
    for kind in KINDS:
        [state] = run(app, ["soil", "soil", "close_early", "leave_transaction", "leave_atomic", "observe"], [kind])
        assert "'7s'" in state and "north" not in state
    assert count(app, "credits") == 0
    return state


@pytest.mark.parametrize("name", DATABASES)
def test_each_task_starts_like_the_first(app, name):
    define(app, STATE, **DATABASES[name])
    app.start("--concurrency=1")
    state = check_each_kind(app)
    assert "'250ms'" in state
    assert ("shopkeeper" in state) == ("assume_role" in DATABASES[name].get("OPTIONS", {}))
    assert "Traceback" not in app.output() and "discarding closed connection" not in app.output()


def test_each_handler_starts_like_the_first_without_the_handshake(app):
    define(app, STATE + WITHOUT_HANDSHAKE, CONN_MAX_AGE=None)
    command = [os.environ["AWA"], "work", app.queue, "--concurrency=1", "--reuse", "--exec", f"{sys.executable} tasks.py"]
    app.worker = subprocess.Popen(command, cwd=app.directory, env={**os.environ, "QUEUE": app.queue})
    check_each_kind(app)


@pytest.mark.parametrize("name", DATABASES)
def test_a_session_is_reused_if_the_settings_allow_it(app, name):
    define(app, STATE, **DATABASES[name])
    app.start("--concurrency=1")
    run(app, ["soil"] * 3, ["on_thread"])
    assert len(set(taken(app, "sessions"))) == (3 if name == "default" else 1)


def test_a_session_is_not_reused_past_its_age(app):
    define(app, STATE + "def linger(): observe(); time.sleep(0.4)", CONN_MAX_AGE=1)
    app.start("--concurrency=1")
    run(app, ["linger"] * 4, ["on_thread"])
    sessions = taken(app, "sessions")
    assert sessions[0] != sessions[-1]


def test_a_forked_child_does_not_take_its_parents_session(app):
    source = """
def fork():
    if not os.fork():
        observe()
        os._exit(0)
    os.wait()
"""
    define(app, STATE + source, CONN_MAX_AGE=None)
    app.start("--concurrency=1")
    run(app, ["observe", "fork", "observe"], ["on_thread"])
    first, child, last = taken(app, "sessions")
    assert first == last != child


def test_a_pool_keeps_what_its_own_connection_class_has_set(app):
    source = """
import psycopg

class Prepared(psycopg.Connection):
    @classmethod
    def connect(cls, *args, **kwargs):
        driver = super().connect(*args, **kwargs)
        driver.execute("set shop.tenant = 'head office'")
        return driver

settings.DATABASES["default"]["OPTIONS"]["pool"]["connection_class"] = Prepared
"""
    define(app, STATE + source, OPTIONS=POOL)
    app.start("--concurrency=1")
    [state] = run(app, ["soil"] * 2, ["on_thread"])
    assert "head office" in state


@pytest.mark.parametrize("name", ["persistent", "pool"])
def test_a_pooler_in_session_mode_resets_the_session(app, name):
    with pgbouncer(app.connection.info, "pool_mode = session") as address:
        define(app, STATE, **DATABASES[name], **address)
        app.start("--concurrency=1")
        [state] = run(app, ["soil", "soil"], ["on_thread"])
    assert "'7s'" in state and "discarding closed connection" not in app.output()


def test_the_session_of_another_client_of_a_pooler_is_not_reset(app):
    with pgbouncer(app.connection.info, "default_pool_size = 1") as address:
        define(app, "def query(): sql('select 1')", CONN_MAX_AGE=None, **address)
        app.start("--concurrency=1")
        with psycopg.connect(URL, host=address["HOST"], port=address["PORT"], autocommit=True) as other:
            other.execute("set role stranger")
            assert app.outcomes(enqueue(app, ["query"] * 2, ["on_thread", "to_thread"])) == {("completed", 1): 4}
            assert other.execute("select current_user").fetchone() == ("stranger",)


def test_what_a_wrapper_selects_reaches_the_attempts_threads_and_no_others(app):
    source = """
from concurrent.futures import ThreadPoolExecutor
shared = ThreadPoolExecutor(1)

@awa.around_attempt
def select(attempt):
    connection.tenant = attempt.job
    yield

def check():
    sql("select 1")
    assert connection.tenant == awa.current_attempt().job

@task
def returns_coroutine(way: str):
    return sync_to_async(check)()

@task
async def shares(way: str):
    assert not await sync_to_async(hasattr, thread_sensitive=False, executor=shared)(connection, "tenant")
"""
    define(app, STATE + source, CONN_MAX_AGE=None)
    jobs = enqueue(app, ["check"] * 3, [*KINDS, "returns_coroutine", "shares"])
    app.start()
    assert app.outcomes(jobs) == {("completed", 1): len(jobs)}, app.output()
