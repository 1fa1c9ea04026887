"""Once a stopped attempt is over, none of its threads can write through Django."""

import os
import subprocess
from collections import Counter
from datetime import timedelta

import pytest
from queries import UNCHECKED, count, define, enqueue, pgbouncer, unlock, waiting
from workers import lives, until

# Each way of writing retries every error, until the test lets it give up.
WRITERS = """
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context

class Threads(ThreadPoolExecutor):
    pass

awa._queries._CLEANUP_GRACE["deadline"] = 0.5
threads = Threads(60)
INSERT = "insert into credits default values"

@awa.lifespan
async def executor():
    asyncio.get_running_loop().set_default_executor(threads)
    yield

def wait_for(name):
    while not Path(name).exists():
        time.sleep(0.05)

def copy_rows(cursor, before_end=lambda: None):
    class Rows(io.StringIO):
        def read(self, size):
            return super().read(size) or before_end() or ""

    if hasattr(cursor, "copy_expert"):
        return cursor.copy_expert("copy credits from stdin", Rows("\\n"))
    with cursor.copy("copy credits from stdin") as rows:
        rows.write("\\n")
        before_end()

def unconnected(pause, retry):
    pause()
    retry(lambda: sql(INSERT))

def blocked(pause, retry):
    retry(execute)

def uncommitted(pause, retry):
    retry(transaction.atomic(lambda: (sql(INSERT), pause())))

def open_cursor(pause, retry):
    with transaction.atomic(), connection.cursor() as cursor:
        pause()
        retry(lambda: cursor.execute(INSERT))

def before_copy(pause, retry):
    cursor = connection.cursor()
    pause()
    retry(lambda: copy_rows(cursor))

def during_copy(pause, retry):
    retry(lambda: copy_rows(connection.cursor(), pause))

def write(way, job, details):
    def record(what):
        with open("notes", "a") as file:
            file.write(f"{what} {job} {os.getpid()}\\n")

    def pause():
        record("ready")
        wait_for("go")
        while not (details.stop and details.stop.is_over):
            time.sleep(0.05)

    def retry(work):
        while not Path("give-up").exists():
            with suppress(Exception):
                return work()
            if Path("go").exists():
                record("rejected")

    record("begin")
    try:
        globals()[way](pause, retry)
    finally:
        record("end")

def writer(way):
    attempt = awa.current_attempt()
    return lambda: write(way, attempt.job, attempt._details)

@task
def own_thread(way: str):
    writer(way)()

@task
async def sensitive(way: str):
    await sync_to_async(writer(way))()

@task
async def awaited(way: str):
    await asyncio.to_thread(writer(way))

@task
async def in_executor(way: str):
    await asyncio.get_running_loop().run_in_executor(threads, writer(way))

@task
def joined(way: str):
    threads.submit(copy_context().run, writer(way)).result()

@task
def neighbour():
    with transaction.atomic():
        sql("insert into checkpoints default values")
        note("neighbour")
        wait_for("finish")
"""
WAYS = ["unconnected", "blocked", "uncommitted", "open_cursor", "before_copy", "during_copy"]
# These tasks end before their threads do.
LEAVING = ["awaited", "in_executor", "sensitive"]
STUCK = ["own_thread", "joined"]


@pytest.fixture
def database(request, connection):
    if request.param == "pgbouncer":
        with pgbouncer(connection.info) as settings:
            yield settings
    elif request.param == "pool":
        yield {"OPTIONS": {**UNCHECKED["OPTIONS"], "pool": {"min_size": 1, "max_size": 60}}}
    else:
        yield {**UNCHECKED, "is_psycopg2": True, "CONN_MAX_AGE": None}


@pytest.fixture
def cancel():
    """Run the command in the background, because it waits for stuck jobs. A request in SQL would wait for a heartbeat."""
    commands = []
    yield lambda jobs, grace=0: commands.append(subprocess.Popen([os.environ["AWA"], "cancel", *map(str, jobs), f"--grace-s={grace}"]))
    for command in commands:
        command.kill()
        command.wait()


def writing(app):
    return waiting(app) + count(app, "pg_locks where relation = 'credits'::regclass")


def noted(app, what):
    return Counter(job for job, _ in app.notes(what))


@pytest.mark.parametrize("database", ["psycopg2", "pgbouncer"], indirect=True)
def test_nothing_is_written_after_a_cancellation(app, cancel, database):
    define(app, WRITERS, **database)
    neighbour = app.enqueue("neighbour", max_attempts=2)
    jobs = enqueue(app, WAYS, LEAVING + STUCK)
    app.start("--concurrency=40")
    [(_, process)] = until(lambda: app.notes("neighbour"))
    until(lambda: len(noted(app, "ready")) + waiting(app) == len(jobs))
    cancel(jobs, 2)
    assert app.outcomes(jobs) == {("cancelled", 1): len(jobs)}
    assert not lives(process)
    until(lambda: writing(app) == 0)
    assert count(app, "credits") == 0
    (app.directory / "finish").touch()
    assert (app.outcomes(neighbour), count(app, "checkpoints")) == ({("completed", 1): 1}, 1)


@pytest.mark.parametrize("database", ["psycopg2", "pgbouncer", "pool"], indirect=True)
def test_the_threads_of_an_overdue_task_cannot_write_while_its_process_drains(app, database):
    # With `DEBUG`, Django uses another cursor class.
    define(app, WRITERS + f"settings.DEBUG = {'pool' in database.get('OPTIONS', {})}", **database)
    neighbour = app.enqueue("neighbour")
    jobs = enqueue(app, WAYS, LEAVING, deadline=timedelta(seconds=1))
    app.start("--concurrency=40")
    [(_, process)] = until(lambda: app.notes("neighbour"))
    until(lambda: "its process takes no more jobs" in app.output() and writing(app) == 0)

    unlock(app)
    app.go()
    # A deadline can pass before a task has started its thread.
    until(lambda: {job for job, tries in noted(app, "rejected").items() if tries > 1} | set(noted(app, "end")) == set(noted(app, "begin")))
    (app.directory / "give-up").touch()
    until(lambda: noted(app, "end") == noted(app, "begin"))
    assert count(app, "credits") == 0
    assert max(noted(app, "rejected").values()) < 500, "a rejected thread spins"
    assert app.outcomes(jobs) == {("failed", 1): len(jobs)}
    assert lives(process)
    (app.directory / "finish").touch()
    assert (app.outcomes(neighbour), count(app, "checkpoints")) == ({("completed", 1): 1}, 1)


def test_no_write_outlasts_a_shutdown(app):
    define(app, WRITERS)
    jobs = enqueue(app, WAYS, LEAVING + STUCK, max_attempts=2)
    app.start("--concurrency=40", "--grace-s=0")
    until(lambda: len(noted(app, "ready")) + waiting(app) == len(jobs))
    app.worker.terminate()
    assert f"{len(jobs)} released" in app.end()
    until(lambda: writing(app) == 0)
    assert count(app, "credits") == 0


def test_deliberate_background_work_can_write(app, cancel):
    source = """
class Report(logging.Handler):
    def handle(self, record):
        if "missed its deadline" in record.getMessage():
            report()

logging.getLogger("awa").addHandler(Report())

def report():
    wait_for("go")
    sql(INSERT)

@task
async def reports(way: str):
    try:
        if way.startswith("stopped"):
            note()
            await asyncio.sleep(1000)
    except asyncio.CancelledError:
        pass
    asyncio.get_running_loop().run_in_executor(None, copy_context().run, report)
    assert way.endswith("succeeds")
"""
    define(app, WRITERS + source)
    finished = enqueue(app, ["succeeds", "fails"], ["reports"])
    stopped = enqueue(app, ["stopped_succeeds", "stopped_fails"], ["reports"])
    overdue = app.enqueue("cooperate", deadline=timedelta(seconds=0.2))
    app.start("--concurrency=5")
    app.started(3)
    cancel(stopped, 600)
    assert app.outcomes(finished + overdue) == {("completed", 1): 1, ("failed", 1): 2}
    assert app.outcomes(stopped) == {("cancelled", 1): 2}
    app.go()
    until(lambda: count(app, "credits") == 5)


def test_a_stop_spares_shared_work(app, cancel):
    source = """
shared, flushers = ThreadPoolExecutor(1), []

async def flush(run):
    await run("select 1")
    await wait._function()
    await run(INSERT)

@task
async def starts():
    for run in (sync_to_async(sql), sync_to_async(sql, thread_sensitive=False)):
        flushers.append(asyncio.create_task(flush(run)))
    threads.submit(copy_context().run, lambda: (sql("select 1"), wait_in_thread._function(), sql(INSERT)))
    run = asyncio.get_running_loop().run_in_executor
    await run(shared, sql, "select 1")
    await wait._function()

@task
async def shares(way: str):
    await asyncio.get_running_loop().run_in_executor(shared, sql, way)
"""
    define(app, WRITERS + source)
    app.start()
    assert app.outcomes(enqueue(app, ["declare rows cursor with hold for select 1"], ["shares"])) == {("completed", 1): 1}
    jobs = app.enqueue("starts")
    app.started(4)
    cancel(jobs, 600)
    assert app.outcomes(jobs) == {("cancelled", 1): 1}
    app.go()
    until(lambda: count(app, "credits") == 3)
    assert app.outcomes(enqueue(app, ["fetch rows"], ["shares"])) == {("completed", 1): 1}


def test_open_transactions_are_rolled_back_and_a_silent_server_is_not_awaited(app, cancel):
    source = """
import socket
awa._queries._HANGUP_TIMEOUT = 0.5
silent = socket.socketpair()

@transaction.atomic
def work(way):
    sql(INSERT)
    if way == "silent":
        os.dup2(silent[0].fileno(), connection.connection.fileno())
    hang._function()

@task
def detaches(way: str):
    threading.Thread(target=copy_context().run, args=[work, way], daemon=True).start()
    cooperate._function()
"""
    define(app, WRITERS + source)
    jobs = enqueue(app, ["responsive", "silent"], ["detaches"])
    app.start()
    [process] = app.started(4)
    cancel(jobs, 600)
    assert app.outcomes(jobs) == {("cancelled", 1): 2}
    until(lambda: writing(app) == 0 and "has not ended a stopped task's session" in app.output())
    assert lives(process)
