"""Tasks that handle a chunk of jobs in one call."""

import json
import subprocess
import sys
from dataclasses import dataclass
from datetime import date, timedelta

import pytest
from conftest import awa_command
from workers import shown, until

import awa
import awa.testing

# Unless a test sets a shorter delay, only a full chunk starts a call.
TASKS = """
import json
from datetime import date

def chunked(function):
    chunk = awa.Chunk(int(os.environ.get("SIZE", 3)), timedelta(seconds=float(os.environ.get("DELAY", 600))))
    backoff = lambda failed: timedelta(0)
    return awa.task(queue=os.environ["QUEUE"], kind=function.__name__, chunk=chunk, backoff=backoff)(function)

def record(event):
    with open("events", "a") as file:
        file.write(json.dumps(event) + "\\n")

@awa.around_attempt
def note_start(attempt):
    note()
    yield

@chunked
async def echo(words: list[str]):
    record(sorted(words))
    errors = {
        "give up": awa.GiveUp("no such product"),
        "snooze": awa.Snooze(timedelta(hours=1)),
        "later": awa.RetryAfter(timedelta(hours=1)),
        "error": ValueError("a bad product"),
    }
    return [errors.get(word, word.upper()) for word in words]

@chunked
async def next_days(days: list[date]) -> list[date | Exception]:
    return [day + timedelta(days=1) for day in days]

@chunked
async def broken(words: list[str]):
    record(sorted(words))
    if "raise" in words:
        raise ConnectionError("the service is down")
    if "exit" in words:
        sys.exit("the service is gone")
    return {"short": [None], "text": "abc"}.get(words[0])

def outlast_the_stop():
    until = time.monotonic() + 120
    while not awa.current_attempt().is_stopping and time.monotonic() < until:
        time.sleep(0.01)
    time.sleep(0.5)
    record("thread ended")

@chunked
async def slow(words: list[str]):
    record(sorted(words))
    if len(words) > 1:
        try:
            await asyncio.to_thread(outlast_the_stop)
        except asyncio.CancelledError:
            record("cancelled")

@chunked
async def endless(words: list[str]):
    record(sorted(words))
    await asyncio.Event().wait()

@chunked
async def rated(words: list[str]):
    await awa.current_attempt().atake_rate(words[0])
"""

DJANGO = """
import django, psycopg
from asgiref.sync import sync_to_async
from django.conf import settings

database = {"ENGINE": "django.db.backends.postgresql", "OPTIONS": psycopg.conninfo.conninfo_to_dict(os.environ["DATABASE_URL"])}
settings.configure(DATABASES={"default": {**database, "NAME": database["OPTIONS"].pop("dbname")}})
django.setup()
from django.db import connection

@chunked
async def query(words: list[str]):
    if len(words) > 1:
        await sync_to_async(lambda: connection.cursor().execute("select pg_sleep(600), 'of a chunk'"))()
"""

CHUNK = awa.Chunk(3, timedelta(minutes=10))


@pytest.fixture
def app(app):
    app.define(TASKS)
    (app.directory / "events").touch()
    # The default mode, in which only async tasks share a process.
    app.mode = []
    return app


def enqueue(app, kind, *items, **options):
    return [app.enqueue(kind, args={"item": item}, **options)[0] for item in items]


def events(app):
    return [json.loads(line) for line in (app.directory / "events").read_text().splitlines()]


def test_each_job_gets_its_own_outcome(app):
    words = ["cup", "error", "give up", "later", "snooze"]
    cup, error = enqueue(app, "echo", *words[:2])
    given_up, later, snoozed = enqueue(app, "echo", *words[2:], max_attempts=5)
    app.start("--concurrency", "5", "--drain", SIZE="5")
    app.end()
    assert events(app) == [words]
    assert app.outcomes([cup]) == {("completed", 1): 1}
    assert app.outcomes([error, given_up]) == {("failed", 1): 2}
    assert "ValueError: a bad product" in shown(error)
    assert "no such product" in shown(given_up)
    assert [awa.job_state(app.connection, job) for job in (later, snoozed)] == ["retryable", "scheduled"]


def test_items_and_results_have_their_annotated_types(app):
    jobs = [awa.Job(app.queue, "next_days", {"item": f"2027-01-0{day}"}) for day in (1, 2, 3)]
    handles = [awa.track(app.connection, job) for job in jobs]
    app.start()
    results = [awa.result(app.connection, handle, wait=timedelta(seconds=120)).value for handle in handles]
    assert results == ["2027-01-02", "2027-01-03", "2027-01-04"]


def test_a_call_takes_at_most_the_size_and_the_rest_follow_after_the_delay(app):
    jobs = enqueue(app, "echo", *"abcdefg")
    app.start("--concurrency", "7", DELAY="0.5")
    assert app.outcomes(jobs) == {("completed", 1): 7}
    assert max(map(len, events(app))) <= 3
    assert sorted(word for call in events(app) for word in call) == list("abcdefg")


@pytest.mark.parametrize(
    ("word", "error"),
    [
        ("raise", "ConnectionError: the service is down"),
        ("exit", "SystemExit: the service is gone"),
        ("short", "broken must return one outcome for each job, but returned 1 for 3"),
        ("text", "broken must return a list of outcomes or None, not str 'abc'"),
    ],
)
def test_a_failed_call_fails_all_its_jobs(app, word, error):
    jobs = enqueue(app, "broken", word, word, word)
    app.start()
    assert app.outcomes(jobs) == {("failed", 1): 3}
    assert all(error in shown(job) for job in jobs)


def test_a_last_retry_gets_a_call_of_its_own(app):
    bad, *healthy = enqueue(app, "broken", "raise", "a", "b", max_attempts=3)
    app.start()
    assert app.outcomes(healthy) == {("completed", 3): 2}
    assert app.outcomes([bad]) == {("failed", 3): 1}
    assert list(map(len, events(app))) == [3, 3, 1, 1, 1]


def test_a_job_that_is_stopped_while_it_waits_leaves_the_chunk(app):
    stopped, first = enqueue(app, "echo", "stopped", "a")
    app.start()
    app.started(2)
    awa_command("cancel", str(stopped))
    assert app.outcomes([stopped]) == {("cancelled", 1): 1}
    assert app.outcomes([first, *enqueue(app, "echo", "b", "c")]) == {("completed", 1): 3}
    assert events(app) == [["a", "b", "c"]]


def test_a_stop_ends_the_call_and_its_threads_before_any_job_is_retried(app):
    *others, stopped = enqueue(app, "slow", "a", "b", "c", max_attempts=2)
    app.start()
    until(lambda: events(app))
    awa_command("cancel", str(stopped))
    assert app.outcomes([stopped]) == {("cancelled", 1): 1}
    assert "thread ended" in events(app)
    assert app.outcomes(others) == {("completed", 2): 2}
    assert events(app)[:3] == [["a", "b", "c"], "cancelled", "thread ended"]
    assert f"because job {stopped} of its chunk was stopped" in app.output()


def test_a_stop_cancels_the_django_query_of_the_call(app):
    def is_querying():
        active = "select from pg_stat_activity where state = 'active' and query like 'select pg_sleep%of a chunk%'"
        return app.connection.execute(active).rowcount > 0

    app.define(TASKS + DJANGO)
    *others, stopped = enqueue(app, "query", "a", "b", "c", max_attempts=2)
    app.start()
    until(is_querying)
    awa_command("cancel", str(stopped))
    assert app.outcomes([stopped]) == {("cancelled", 1): 1}
    assert not is_querying()
    assert app.outcomes(others) == {("completed", 2): 2}
    assert len(app.started(5)) == 1, "the process was killed"


def test_a_shutdown_releases_the_jobs_of_a_call_without_errors(app):
    jobs = enqueue(app, "endless", *"abcdefgh", max_attempts=2)
    app.start("--concurrency", "8", "--grace-s", "4", SIZE="8")
    until(lambda: events(app))
    app.worker.terminate()
    assert "ERROR" not in app.end()
    assert {awa.job_state(app.connection, job) for job in jobs} == {"available"}


def test_a_call_can_take_a_rate(app):
    jobs = enqueue(app, "rated", *["missing-rate"] * 3)
    app.start()
    assert app.outcomes(jobs) == {("failed", 1): 3}
    assert all("awa._errors.Error" in shown(job) for job in jobs)


@pytest.mark.parametrize(
    "flags", [["--concurrency=2"], ["--concurrency", "4", "--processes", "2"], ["--max-jobs-per-process", "2"]]
)
def test_a_worker_rejects_a_chunk_that_could_never_fill(app, flags):
    app.start("--drain", *flags)
    assert "has chunks of 3 jobs, but each process gets at most 2" in app.end(1)


def test_the_default_concurrency_limits_the_size_only_in_served_queues(app):
    app.start("--drain", SIZE="5")
    assert "at most 4" in app.end(1)
    awa_command("declare-queue", "unchunked")
    app.start("--drain", "--queue", "unchunked", SIZE="5")
    app.end()


def test_a_task_that_is_imported_after_startup_is_deferred(app):
    (app.directory / "late.py").write_text("import tasks\n@tasks.chunked\nasync def late(words): pass")
    app.define(TASKS + "\n@task\ndef load():\n    import late")
    app.start("--threads", DELAY="0")
    app.outcomes(app.enqueue("load"))
    enqueue(app, "late", "a")
    until(lambda: "name its module at startup" in app.output())


def test_a_job_in_a_process_of_its_own_does_not_wait(app):
    """The worker doesn't know that the old name of a moved task may share a process."""
    app.define(TASKS + "\n@awa.task(chunk=awa.Chunk(3, timedelta(minutes=10)))\nasync def new(words): pass\nold = new")
    jobs = enqueue(app, "tasks.old", "a")
    app.start("--queue", app.queue)
    assert app.outcomes(jobs) == {("completed", 1): 1}


def test_invalid_definitions_are_rejected():
    def synchronous(items): ...
    async def two(items, more): ...
    async def single(item: int): ...
    async def valid(items): ...

    for function in (synchronous, two):
        with pytest.raises(TypeError, match="`async def` function whose only parameter is a list"):
            awa.task(chunk=CHUNK)(function)
    with pytest.raises(TypeError, match="must be annotated as a list"):
        awa.task(chunk=CHUNK)(single).job(1)
    with pytest.raises(awa.InvalidArgument, match="must be an awa.Chunk"):
        awa.task(chunk=3)(valid)
    with pytest.raises(ValueError, match="shorter than its deadline"):
        awa.task(chunk=CHUNK, deadline=CHUNK.delay)(valid)
    with pytest.raises(awa.InvalidArgument, match=r"not a parameter of valid\(item\)"):
        awa.task(chunk=CHUNK, key="{items}")(valid)
    with pytest.raises(ValueError, match="size"):
        awa.Chunk(0, timedelta(0))
    with pytest.raises(TypeError, match="timedelta"):
        awa.Chunk(3, 1)


@dataclass
class Product:
    name: str
    since: date


@awa.task(chunk=CHUNK, key="{item.name}")
async def index(products: list[Product]) -> list[int | Exception]:
    return [len(products) if product.name else awa.GiveUp("no name") for product in products]


def test_testing_passes_one_job_to_each_call(connection, queue):
    task = index.using(queue=queue)
    with awa.testing.capture() as jobs, connection.transaction(force_rollback=True):
        for name in ("cup", "cup", "kettle"):
            task.enqueue(connection, Product(name, date(2027, 1, 1)))
        assert jobs.enqueued(connection)[0].args == {"item": {"name": "cup", "since": "2027-01-01"}}
        assert [attempt.result for attempt in jobs.run(connection)] == [1, 1]
        task.using(key=None).enqueue(connection, Product("", date(2027, 1, 1)))
        with pytest.raises(awa.GiveUp):
            jobs.run(connection)


async def test_a_direct_call_takes_one_item():
    assert await index(Product("cup", date(2027, 1, 1))) == 1


TYPED = """
from datetime import timedelta
import awa, psycopg

@awa.task(chunk=awa.Chunk(3, timedelta(0)))
async def measure(words: list[str]) -> list[int | Exception]:
    return []

@awa.task(chunk=awa.Chunk(3, timedelta(0)))
async def send(words: list[str]) -> None: ...

connection = psycopg.connect()
length: int | None = measure.result(connection, "handle").value
send.enqueue(connection, "cup")
measure.enqueue(connection, ["cup"])  # type: ignore[call-overload]
"""


def test_mypy_checks_items_and_results(tmp_path):
    (tmp_path / "typed.py").write_text(TYPED)
    command = [sys.executable, "-m", "mypy", "--strict", "typed.py"]
    checked = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert checked.returncode == 0, checked.stdout
