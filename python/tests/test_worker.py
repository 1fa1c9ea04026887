"""`python -m awa work`: many jobs in one process, and what becomes of them when it dies."""

import json
import os
import signal
import socket
import subprocess
import sys
import time
import urllib.error
import urllib.request
from collections import Counter
from datetime import timedelta

import pytest
from conftest import awa_command

import awa

TASKS = """
import asyncio, ctypes, logging, os, sys, threading, time
from datetime import timedelta
from pathlib import Path
import awa

def task(function):
    return awa.task(queue=os.environ["QUEUE"], kind=function.__name__)(function)

def note(what="start"):
    with open("notes", "a") as file:
        file.write(f"{what} {awa.current_attempt().job} {os.getpid()}\\n")

@task
async def wait():
    note()
    try:
        while not Path("go").exists():
            await asyncio.sleep(0.02)
    finally:
        note("end")

@task
def wait_in_thread():
    note()
    while not Path("go").exists():
        time.sleep(0.02)

@task
def cooperate():
    note()
    while not awa.current_attempt().is_stopping:
        time.sleep(0.01)
    raise RuntimeError("stopped")

@task
def hang():
    note()
    time.sleep(1000)

@task
async def block():
    note()
    await asyncio.sleep(0.2)
    time.sleep(1000)

@task
def freeze():
    time.sleep(0.2)
    ctypes.PyDLL(None).sleep(1000)

@task
async def nap():
    await asyncio.sleep(0.4)

@task
async def crash():
    note()
    ctypes.string_at(0)

@task
async def exits():
    sys.exit(0)

@task
async def describe():
    attempt = awa.current_attempt()
    return [attempt.queue, attempt.metadata, attempt.tags, attempt.attempts_left, os.environ["DATABASE_URL"]]

@task
def count_threads():
    assert threading.active_count() <= 2 + 8

@task
def snooze():
    raise awa.Snooze(timedelta(hours=1))

@task
def large():
    return "x" * 70_000

@task
async def logs(word: str):
    logging.getLogger("shop").info("before %s", word)
    await asyncio.sleep(0.05)
    await asyncio.to_thread(logging.warning, "after %s", word)

@task
def logs_and_dies():
    logging.error("last words")
    os._exit(3)
"""


def until(condition):
    limit = time.monotonic() + 120
    while not (value := condition()):
        assert time.monotonic() < limit
        time.sleep(0.02)
    return value


def lives(pid):
    return subprocess.run(["ps", "-o", "stat=", "-p", str(pid)], capture_output=True, check=False).stdout[:1] not in b"Z"


class App:
    def __init__(self, connection, queue, directory):
        self.connection, self.queue, self.directory, self.worker = connection, queue, directory, None
        (directory / "tasks.py").write_text(TASKS)
        (directory / "notes").touch()

    def enqueue(self, kind, count=1, args=None, **options):
        job = awa.Job(self.queue, kind, args or {}, **{"max_attempts": 1, **options})
        return [enqueued.id for enqueued in awa.enqueue_many(self.connection, [job] * count)]

    def start(self, *flags):
        command = [sys.executable, "-m", "awa", "work", "tasks", *flags]
        with open(self.directory / "output", "w") as output:
            env = {**os.environ, "QUEUE": self.queue}
            self.worker = subprocess.Popen(command, cwd=self.directory, env=env, stdout=output, stderr=output)

    def end(self, code=0):
        ended = self.worker.wait(120)
        output = (self.directory / "output").read_text()
        assert ended == code, output
        return output

    def notes(self, what="start"):
        lines = (line.split() for line in (self.directory / "notes").read_text().splitlines())
        return [(int(job), int(pid)) for word, job, pid in lines if word == what]

    def started(self, count):
        """Wait for that many starts, and return the processes of all."""
        until(lambda: len(self.notes()) >= count)
        return {pid for _, pid in self.notes()}

    def go(self):
        (self.directory / "go").touch()

    def outcomes(self, jobs):
        """Wait until the jobs have finished, and count them by state and attempt."""
        query = "select state::text, attempt from awa.terminal_jobs where job_id = any(%s)"
        until(lambda: len(self.connection.execute(query, [jobs]).fetchall()) == len(jobs))
        return Counter(self.connection.execute(query, [jobs]).fetchall())


@pytest.fixture
def app(connection, queue, tmp_path):
    app = App(connection, queue, tmp_path)
    yield app
    if app.worker:
        app.worker.kill()
        app.worker.wait()


def shown(job):
    return awa_command("show", str(job))


def test_a_broken_deploy_claims_nothing_and_is_never_ready(app):
    jobs = app.enqueue("wait", 20)
    broken = "import os, time\nwhile not os.path.exists('go'): time.sleep(0.02)\nimport a_missing_module"
    (app.directory / "tasks.py").write_text(broken)
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    app.start("--health", address)

    def status(path):
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{address}/{path}") as answer:
                return answer.status
        except urllib.error.URLError as error:
            return getattr(error, "code", None)

    assert (until(lambda: status("livez")), status("readyz")) == (200, 503)
    app.go()
    assert "ModuleNotFoundError: No module named 'a_missing_module'" in app.end(1)
    claims = "select count(*), sum(run_lease) from awa.live_jobs where job_id = any(%s)"
    assert app.connection.execute(claims, [jobs]).fetchone() == (20, 0)


def test_an_import_that_hangs_is_reported_with_its_place(app):
    (app.directory / "tasks.py").write_text("import time\ndef connect(): time.sleep(1000)\nconnect()")
    app.start("--ready-timeout=3s")
    output = app.end(1)
    assert "--ready-timeout" in output and "Traceback" in output


def test_a_script_enqueues_the_kind_that_the_worker_imports(app):
    (app.directory / "shop").mkdir()
    (app.directory / "shop/mail.py").write_text(
        "import awa, os, psycopg\n"
        f"@awa.task(queue='{app.queue}')\n"
        "def send(): pass\n"
        "if __name__ == '__main__': send.enqueue(psycopg.connect(os.environ['DATABASE_URL'], autocommit=True))"
    )
    for arguments in (["shop/mail.py"], ["-m", "shop.mail"], ["-m", "awa", "--schema", "awa", "work", "shop.mail", "--drain"]):
        subprocess.run([sys.executable, *arguments], cwd=app.directory, check=True)
    assert awa.counts(app.connection, app.queue).completed == 2


def test_killing_a_process_with_fifty_jobs_loses_none(app):
    jobs = app.enqueue("wait", 40) + app.enqueue("wait_in_thread", 10)
    app.start("--concurrency=50", "--drain")
    [process] = app.started(50)
    os.kill(process, signal.SIGKILL)
    assert len(app.started(100)) <= 5
    app.go()
    app.end()
    assert app.outcomes(jobs) == {("completed", 1): 50}


def test_a_job_that_kills_its_process_fails_alone(app):
    others = app.enqueue("wait", 11)
    app.start("--concurrency=12")
    app.started(11)
    [poison] = app.enqueue("crash", max_attempts=2)
    assert app.outcomes([poison]) == {("failed", 2): 1}
    assert "SIGSEGV" in shown(poison)
    # With 12, 3 and 1 jobs in its process. Its second attempt is alone from the start.
    assert [job for job, _ in app.notes()].count(poison) <= 4
    app.go()
    assert app.outcomes(others) == {("completed", 1): 11}


def test_a_cancellation_or_deadline_stops_one_job(app):
    others = app.enqueue("wait", 2)
    cancelled = app.enqueue("wait") + app.enqueue("cooperate")
    app.start("--concurrency=10")
    [process] = app.started(4)
    awa_command("cancel", *map(str, cancelled), "--grace-s=600")
    assert app.outcomes(cancelled) == {("cancelled", 1): 2}
    assert (app.started(4), app.notes("end")) == ({process}, [(cancelled[0], process)])
    late = app.enqueue("wait", deadline=timedelta(seconds=0.5))
    assert app.outcomes(late) == {("failed", 1): 1}
    assert "did not finish by its deadline" in shown(late[0])
    app.go()
    assert app.outcomes(others) == {("completed", 1): 2}


@pytest.mark.parametrize(("kind", "stop"), [("hang", "deadline"), ("block", "deadline"), ("hang", "cancel")])
def test_a_kill_costs_the_other_jobs_no_attempt(app, kind, stop):
    others = app.enqueue("wait") + app.enqueue("wait_in_thread")
    app.start("--concurrency=10")
    [process] = app.started(2)
    stuck = app.enqueue(kind, deadline=timedelta(seconds=1) if stop == "deadline" else None)
    if stop == "cancel":
        app.started(3)
        awa_command("cancel", str(stuck[0]), "--grace-s=0")
    assert app.outcomes(stuck) == {("failed" if stop == "deadline" else "cancelled", 1): 1}
    until(lambda: not lives(process))
    app.go()
    assert app.outcomes(others) == {("completed", 1): 2}


@pytest.mark.parametrize("kind", ["block", "freeze"])
def test_a_blocked_event_loop_or_interpreter_fails_only_the_job_that_blocks_it(app, kind):
    blocker, others = app.enqueue(kind), app.enqueue("nap", 2)
    # The other jobs must be able to start a new process within their deadline.
    app.start("--deadline-s=6")
    assert app.outcomes(blocker) == {("failed", 1): 1}
    assert app.outcomes(others) == {("completed", 1): 2}


def test_suspects_run_although_a_start_takes_over_a_tenth_of_their_deadline(app):
    (app.directory / "tasks.py").write_text(TASKS + "time.sleep(0.3)")
    jobs = app.enqueue("logs_and_dies", 6)
    app.start("--concurrency=8", "--deadline-s=2")
    assert app.outcomes(jobs) == {("failed", 1): 6}


def test_a_program_that_no_longer_starts_ends_the_worker(app):
    app.enqueue("wait", deadline=timedelta(seconds=1), max_attempts=99)
    app.start()
    [process] = app.started(1)
    (app.directory / "tasks.py").write_text("import time\ntime.sleep(0.5)\nimport a_missing_module")
    os.kill(process, signal.SIGKILL)
    assert "a_missing_module" in app.end(1)


def test_an_interrupt_of_worker_and_process_releases_the_job(app):
    app.enqueue("wait")
    app.start()
    [process] = app.started(1)
    app.worker.send_signal(signal.SIGINT)
    os.kill(process, signal.SIGINT)
    app.end()
    assert awa.counts(app.connection, app.queue).available == 1


def test_jobs_are_spread_over_processes_and_released_at_shutdown(app):
    app.enqueue("wait_in_thread", 2)
    app.enqueue("wait", 2)
    app.start("--processes=2", "--grace-s=1")
    processes = app.started(4)
    assert sorted(Counter(pid for _, pid in app.notes()).values()) == [2, 2]
    app.worker.terminate()
    assert "4 released" in app.end()
    assert awa.counts(app.connection, app.queue).available == 4
    until(lambda: not any(map(lives, processes)))


def test_there_are_no_more_threads_than_running_jobs(app):
    jobs = app.enqueue("count_threads", 500)
    app.start("--concurrency=8")
    assert app.outcomes(jobs) == {("completed", 1): 500}


def test_a_process_does_not_outlive_its_worker(app):
    app.enqueue("hang")
    app.start()
    [process] = app.started(1)
    app.worker.kill()
    until(lambda: not lives(process))


def test_outcomes_and_what_a_handler_can_read(app):
    job = awa.Job(app.queue, "describe", metadata={"tenant": 7}, tags=["red"], max_attempts=3)
    handle = awa.track(app.connection, job)
    [snoozed], [large], [exits] = app.enqueue("snooze"), app.enqueue("large", max_attempts=9), app.enqueue("exits")
    deferred = app.enqueue("unknown") + app.enqueue("logs", args={"word": 1})
    app.start("--drain")
    assert f"serving queue {app.queue} " in app.end()
    assert awa.result(app.connection, handle).value == [app.queue, {"tenant": 7}, ["red"], 2, os.environ["DATABASE_URL"]]
    assert app.outcomes([large, exits]) == {("failed", 1): 2}
    assert "result is invalid" in shown(large) and "SystemExit" in shown(exits)
    for job in [snoozed, *deferred]:
        stored = json.loads(awa_command("show", str(job), "--json"))
        assert (stored["state"], stored["attempt"]) == ("scheduled", 0)


def test_logging_reaches_the_log_of_its_own_attempt(app):
    jobs = {word: app.enqueue("logs", args={"word": word})[0] for word in ("ada", "bob")}
    app.start()
    app.outcomes(list(jobs.values()))
    [dies] = app.enqueue("logs_and_dies")
    app.outcomes([dies])
    app.worker.terminate()
    output = app.end()
    for word, job in jobs.items():
        log = shown(job)
        assert f"INFO shop: before {word}" in log and f"WARNING root: after {word}" in log
        assert log.count("INFO shop") == 1
        assert f"job {job}: INFO shop: before {word}\n" in output
    assert "ERROR root: last words" in shown(dies)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [([], "name the module"), (["tasks.py"], "not a module name"), (["json"], "found no tasks in json")],
)
def test_a_wrong_start_names_its_cause(arguments, message):
    ended = subprocess.run([sys.executable, "-m", "awa", "work", *arguments], capture_output=True, text=True, check=False)
    assert ended.returncode != 0 and message in ended.stderr
