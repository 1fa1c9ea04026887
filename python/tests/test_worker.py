"""`python -m awa work`: many jobs in one process, and what becomes of them when it dies."""

import json
import os
import signal
import socket
import subprocess
import sys
import urllib.error
import urllib.request
from collections import Counter
from datetime import timedelta

import pytest
from conftest import awa_command
from workers import TASKS, lives, shown, until

import awa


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


@pytest.mark.parametrize("end", ["shutdown", "crash"])
def test_an_interrupted_job_with_one_attempt_does_not_run_again(app, end):
    jobs = app.enqueue("wait", 2, max_attempts=1)
    app.start("--grace-s=1")
    [process] = app.started(2)
    if end == "shutdown":
        app.worker.terminate()
    else:
        os.kill(process, signal.SIGKILL)
    assert app.outcomes(jobs) == {("failed", 1): 2}
    assert len(app.notes()) == 2 and "only one attempt" in shown(jobs[0])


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
    # A job on a thread could finish beside a blocked loop, so the worker would wait for it.
    others = app.enqueue("wait") + app.enqueue("wait_in_thread" if kind == "hang" else "wait")
    app.start("--concurrency=10", *["--kill-after=0s"] * ((kind, stop) == ("hang", "deadline")))
    [process] = app.started(2)
    stuck = app.enqueue(kind, deadline=timedelta(seconds=1) if stop == "deadline" else None)
    if stop == "cancel":
        app.started(3)
        awa_command("cancel", str(stuck[0]), "--grace-s=0")
    assert app.outcomes(stuck) == {("failed" if stop == "deadline" else "cancelled", 1): 1}
    until(lambda: not lives(process))
    app.go()
    assert app.outcomes(others) == {("completed", 1): 2}
    assert f"in {kind}\n" in shown(stuck[0])
    assert all("runs again, because the process that it shared was killed" in shown(job) for job in others)


@pytest.mark.parametrize("kind", ["block", "freeze"])
def test_a_blocked_event_loop_or_interpreter_fails_only_the_job_that_blocks_it(app, kind):
    blocker, others = app.enqueue(kind), app.enqueue("nap", 2)
    # The other jobs must be able to start a new process within their deadline.
    app.start("--deadline-s=6")
    assert app.outcomes(blocker) == {("failed", 1): 1}
    assert app.outcomes(others) == {("completed", 1): 2}


def test_suspects_run_although_a_start_takes_over_a_tenth_of_their_deadline(app):
    (app.directory / "tasks.py").write_text(TASKS + "time.sleep(0.3)")
    jobs = app.enqueue("logs_and_dies", 6, max_attempts=2)
    app.start("--concurrency=8", "--deadline-s=2")
    assert app.outcomes(jobs) == {("failed", 2): 6}


def test_a_program_that_no_longer_starts_ends_the_worker(app):
    app.define("if Path('broken').exists():\n    time.sleep(0.5)\n    import a_missing_module")
    app.enqueue("wait", deadline=timedelta(seconds=1), max_attempts=99)
    app.start()
    [process] = app.started(1)
    (app.directory / "broken").touch()
    os.kill(process, signal.SIGKILL)
    assert "a_missing_module" in app.end(1)


def test_an_interrupt_of_worker_and_process_releases_the_job(app):
    app.enqueue("wait")
    app.start("--grace-s=1")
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
    app.start("--store-output", "--log-level=info")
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


@pytest.mark.parametrize("mode", ["--threads", "--process-per-task"])
@pytest.mark.parametrize("is_stored", [False, True])
def test_a_log_is_stored_only_on_request_and_the_root_level_stays(app, mode, is_stored):
    app.define("@task\ndef fails():\n    logging.info('a secret')\n    logging.warning('a warning')\n    raise ValueError('no order')")
    [job] = app.enqueue("fails")
    app.start(mode, "--drain", *["--store-output"] * is_stored)
    output = app.end()
    assert f"job {job}: WARNING root: a warning" in output and "ValueError: no order" in output
    assert "INFO root" not in output + shown(job)
    assert shown(job).count("WARNING root: a warning") == is_stored


@pytest.mark.parametrize("mode", ["--threads", "--process-per-task"])
def test_a_crash_stores_no_log(app, mode):
    [job] = app.enqueue("logs_and_dies")
    app.start(mode, "--drain")
    assert "ERROR root: last words" in app.end()
    assert "exit status: 3" in shown(job) and "last words" not in shown(job)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [([], "name the module"), (["tasks.py"], "not a module name"), (["json"], "found no tasks in json")],
)
def test_a_wrong_start_names_its_cause(arguments, message):
    ended = subprocess.run([sys.executable, "-m", "awa", "work", *arguments], capture_output=True, text=True, check=False)
    assert ended.returncode != 0 and message in ended.stderr


def test_a_huge_result_error_or_log_record_interrupts_no_other_job(app):
    app.define("""
@task
def huge_result(): return "x" * 9_000_000
@task
def huge_error(): raise awa.GiveUp("x" * 9_000_000)
@task
def huge_record(): logging.warning("x" * 9_000_000)
""")
    waiting = app.enqueue("wait")
    app.start("--store-output")
    app.started(1)
    failing = app.enqueue("huge_result", max_attempts=5) + app.enqueue("huge_error")
    assert app.outcomes(failing + app.enqueue("huge_record")) == {("failed", 1): 2, ("completed", 1): 1}
    assert "exceeds 64 KiB" in shown(failing[0])
    app.go()
    assert app.outcomes(waiting) == {("completed", 1): 1} and len(app.notes()) == 1
