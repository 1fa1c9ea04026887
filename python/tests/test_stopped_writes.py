"""Once a stopped attempt is over, none of its threads can write through Django."""

from collections import Counter
from datetime import timedelta

import pytest
from queries import UNCHECKED, count, define, enqueue, pgbouncer, unlock, waiting
from workers import lives, until

# Each way of writing retries every error, until the test lets it give up.
WRITERS = """
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context

threads = ThreadPoolExecutor(60)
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

def write(way, job):
    def record(what):
        with open("notes", "a") as file:
            file.write(f"{what} {job} {os.getpid()}\\n")

    def retry(work):
        while not Path("give-up").exists():
            with suppress(Exception):
                return work()
            if Path("go").exists():
                record("rejected")

    try:
        globals()[way](lambda: (record("ready"), wait_for("go")) and None, retry)
    finally:
        record("end")

def writer(way):
    job = awa.current_attempt().job
    return lambda: write(way, job)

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
def detached(way: str):
    threading.Thread(target=copy_context().run, args=[writer(way)]).start()
    cooperate._function()

@task
def neighbour():
    with transaction.atomic():
        sql("insert into checkpoints default values")
        note("neighbour")
        wait_for("finish")
"""
WAYS = ["unconnected", "blocked", "uncommitted", "open_cursor", "before_copy", "during_copy"]
# These tasks end before their threads do.
LEAVING = ["awaited", "in_executor", "detached"]
STUCK = ["own_thread", "sensitive"]


@pytest.fixture
def database(request, connection):
    if request.param == "pgbouncer":
        with pgbouncer(connection.info) as settings:
            yield settings
    elif request.param == "pool":
        yield {"OPTIONS": {**UNCHECKED["OPTIONS"], "pool": {"min_size": 1, "max_size": 60}}}
    else:
        yield {**UNCHECKED, "is_psycopg2": True, "CONN_MAX_AGE": None}


def cancel(app, jobs, grace="0 s"):
    app.connection.execute("select awa.cancel(job, grace => %s) from unnest(%s::bigint[]) job", [grace, jobs])


def writing(app):
    return waiting(app) + count(app, "pg_locks where relation = 'credits'::regclass")


def noted(app, what):
    return Counter(job for job, _ in app.notes(what))


@pytest.mark.parametrize(("stop", "database"), [("cancel", "psycopg2"), ("cancel", "pgbouncer"), ("deadline", "pool")], indirect=["database"])
def test_nothing_is_written_once_a_stopped_attempt_is_over(app, stop, database):
    # With `DEBUG`, Django uses another cursor class.
    define(app, WRITERS + f"settings.DEBUG = {stop == 'deadline'}", **database)
    options = {"deadline": timedelta(seconds=1)} if stop == "deadline" else {}
    neighbour = app.enqueue("neighbour")
    leaving, stuck = enqueue(app, WAYS, LEAVING, **options), enqueue(app, WAYS, STUCK, **options)
    jobs = leaving + stuck
    app.start("--concurrency=40")
    [(_, process)] = until(lambda: app.notes("neighbour"))
    if stop == "cancel":
        until(lambda: len(noted(app, "ready")) + waiting(app) == len(jobs))
        cancel(app, jobs)
    assert app.outcomes(leaving) == {("cancelled" if stop == "cancel" else "failed", 1): len(leaving)}
    if stop == "deadline":
        # An overdue task keeps its claim, so only a cancellation ends its attempt.
        cancel(app, stuck)
    until(lambda: writing(app) == 0)

    unlock(app)
    app.go()
    until(lambda: {job for job, tries in noted(app, "rejected").items() if tries > 1} | set(noted(app, "end")) == set(jobs))
    (app.directory / "give-up").touch()
    until(lambda: len(noted(app, "end")) == len(jobs))
    assert count(app, "credits") == 0
    assert max(noted(app, "rejected").values()) < 500, "a rejected thread spins"
    assert "completed" not in {state for state, _ in app.outcomes(stuck)}
    assert lives(process)
    (app.directory / "finish").touch()
    assert (app.outcomes(neighbour), count(app, "checkpoints")) == ({("completed", 1): 1}, 1)


def test_no_write_outlasts_a_shutdown(app):
    define(app, WRITERS)
    jobs = enqueue(app, WAYS, LEAVING + STUCK)
    app.start("--concurrency=40", "--grace-s=0")
    until(lambda: len(noted(app, "ready")) + waiting(app) == len(jobs))
    app.worker.terminate()
    assert f"{len(jobs)} released" in app.end()
    until(lambda: writing(app) == 0)
    assert count(app, "credits") == 0


def test_deliberate_background_work_can_write(app):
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
    *finished, cleaning = enqueue(app, ["succeeds", "fails", "stopped_succeeds", "stopped_fails"], ["reports"])
    overdue = app.enqueue("cooperate", deadline=timedelta(seconds=0.2))
    app.start("--concurrency=5")
    app.started(3)
    cancel(app, [finished[-1], cleaning], "600 s")
    assert app.outcomes(finished + overdue) == {("completed", 1): 2, ("failed", 1): 2}
    app.go()
    assert app.outcomes([cleaning]) == {("cancelled", 1): 1}
    until(lambda: count(app, "credits") == 5)
