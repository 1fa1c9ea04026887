"""A Django application whose tasks wait for a lock in each way, and a PgBouncer for it."""

import os
import shutil
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

from workers import until

# The server then never notices that a client has gone, so only a cancel request ends a query.
UNCHECKED = {"OPTIONS": {"options": "-c client_connection_check_interval=0"}}
SETUP = """
import sys
if {is_psycopg2}:
    sys.modules["psycopg"] = None
import django
from django.conf import settings
settings.configure(SECRET_KEY="test", DATABASES=dict(default={database!r}, other={database!r}))
django.setup()
"""
TASKS = """
import io
from contextlib import suppress
from asgiref.sync import async_to_sync, sync_to_async
from django.db import OperationalError, connection, connections, transaction

def sql(text, alias="default"):
    with connections[alias].cursor() as cursor:
        cursor.execute(text)
        return cursor.fetchall() if cursor.description else None

def execute():
    sql("select credit()")

def alias():
    sql("select 1")
    sql("select credit()", "other")

def many():
    connection.cursor().executemany("select credit(), %s", [[1], [2], [3]])

def call():
    connection.cursor().callproc("credit")

def declare():
    with connection.chunked_cursor() as cursor:
        cursor.execute("select credit()")

def fetch():
    with transaction.atomic(), connection.chunked_cursor() as cursor:
        cursor.execute("select credit()")
        list(cursor)

def commit():
    with transaction.atomic():
        sql("insert into deferred default values")

def copy():
    cursor, statement = connection.cursor(), "copy (select credit()) to stdout"
    if hasattr(cursor, "copy_expert"):
        return cursor.copy_expert(statement, io.StringIO())
    with cursor.copy(statement) as rows:
        list(rows)

def nested():
    async_to_sync(sync_to_async(execute))()

def swallow():
    with suppress(Exception):
        execute()

def give_up():
    try:
        execute()
    except OperationalError as error:
        raise awa.GiveUp("the database is broken") from error

def insist():
    while True:
        swallow()

def late():
    sql("select 1")
    note("ready")
    while not awa.current_attempt().stop_reason:
        time.sleep(0.001)
    execute()

def orphan():
    note()
    while not getattr(awa.current_attempt()._details.stop, "is_abandoned", False):
        time.sleep(0.02)
    try:
        execute()
    except OperationalError:
        note("rejected")

def checkpoint():
    sql("insert into checkpoints select from pg_sleep(0.5)")

def clean_up():
    try:
        execute()
    finally:
        checkpoint()

def poll():
    while not awa.current_attempt().is_stopping:
        note("ready")
        sql("select pg_sleep(0.7)")
    checkpoint()
    raise RuntimeError("stopped")

@task
def on_thread(way: str):
    note()
    globals()[way]()

@task
async def on_loop(way: str):
    note()
    await sync_to_async(globals()[way])()

@task
async def to_thread(way: str):
    await asyncio.to_thread(globals()[way])

@task
async def unwind():
    try:
        note("ready")
        await asyncio.sleep(1000)
    finally:
        await sync_to_async(checkpoint)()
"""
SCHEMA = """
drop table if exists credits, checkpoints, deferred;
create table credits ();
create table checkpoints ();
create table deferred ();
create or replace function credit() returns void language sql as
  'select pg_advisory_xact_lock_shared(17); insert into credits default values';
create or replace function credit_at_commit() returns trigger language plpgsql as 'begin perform credit(); return null; end';
create constraint trigger credit after insert on deferred initially deferred for each row execute function credit_at_commit();
select pg_advisory_lock(17)"""
PGBOUNCER = """
[databases]
* = host={info.host} port={info.port} user={info.user}
[pgbouncer]
unix_socket_dir = {directory}
auth_type = any
pool_mode = transaction
default_pool_size = 40
"""


def define(app, source="", *, is_psycopg2=False, **database):
    """Write the application. Each `credit()` waits until `unlock` is called."""
    info = app.connection.info
    server = {"HOST": info.host, "PORT": info.port, "USER": info.user, "PASSWORD": info.password, "NAME": info.dbname}
    database = {"ENGINE": "django.db.backends.postgresql", **server, **database}
    app.define(SETUP.format(is_psycopg2=is_psycopg2, database=database) + TASKS + source)
    app.connection.execute(SCHEMA)


def enqueue(app, ways, kinds=("on_thread", "on_loop"), **options):
    return [job for kind in kinds for way in ways for job in app.enqueue(kind, args={"way": way}, **options)]


def count(app, rows):
    return app.connection.execute(f"select count(*) from {rows}").fetchone()[0]


def waiting(app):
    return count(app, "pg_locks where locktype = 'advisory' and objid = 17 and not granted")


def unlock(app):
    app.connection.execute("select pg_advisory_unlock(17)")


@contextmanager
def pgbouncer(info, settings=""):
    """Yield Django's settings for a transaction pooler."""
    program = shutil.which("pgbouncer", path=f"{os.environ['PATH']}:/usr/sbin")
    assert program, "install pgbouncer"
    with tempfile.TemporaryDirectory() as directory:
        config = Path(directory, "pgbouncer.ini")
        config.write_text(PGBOUNCER.format(info=info, directory=directory) + settings)
        # It does not run as root, and the server's socket may be private to the server's user.
        user = None
        if os.getuid() == 0:
            user = os.stat(info.host).st_uid if info.host.startswith("/") else "nobody"
            shutil.chown(directory, user)
        with subprocess.Popen([program, config], user=user) as process:
            try:
                until(Path(directory, ".s.PGSQL.6432").exists)
                yield {"HOST": directory, "PORT": 6432}
                assert process.poll() is None, "PgBouncer has crashed"
            finally:
                process.kill()
