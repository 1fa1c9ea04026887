"""By default, each synchronous task has a reused process to itself."""

import os
import re
import signal
from datetime import timedelta

from conftest import awa_command
from queries import define, pgbouncer
from workers import lives, shown, until

import awa

FLAG = "--process-per-task"
# The files `hold` and `broken` delay or fail the start of a process.
STARTS = """
if "AWA_HANDSHAKE" in os.environ:
    with open("notes", "a") as file:
        file.write(f"import 0 {os.getpid()}\\n")
    while Path("hold").exists():
        time.sleep(0.02)
    assert not Path("broken").exists(), "a broken deploy"

@task
def brief():
    note()
    time.sleep(0.05)
"""


def start_busy(app, obstacle, *flags):
    """Occupy the only process, and put an obstacle in the way of the next."""
    app.define(STARTS)
    app.enqueue("wait_in_thread")
    app.start(FLAG, *flags)
    [process] = app.started(1)
    (app.directory / obstacle).touch()
    return process


def test_no_healthy_task_runs_twice_when_one_in_ten_holds_the_interpreter(app):
    app.define(STARTS)
    healthy, frozen = app.enqueue("wait_in_thread") + app.enqueue("wait"), []
    for _ in range(3):
        frozen += app.enqueue("freeze", deadline=timedelta(seconds=1))
        healthy += app.enqueue("brief", 9)
    app.start(FLAG, "--concurrency=6")
    assert app.outcomes(frozen) == {("failed", 1): 3}
    app.go()
    assert app.outcomes(healthy) == {("completed", 1): 29}
    assert sorted(job for job, _ in app.notes()) == healthy
    assert all("did not finish by its deadline" in shown(job) for job in frozen)


def test_async_tasks_share_a_process_and_a_crash_or_cancellation_ends_only_its_own(app):
    app.mode = []
    others, [stuck] = app.enqueue("wait", 3) + app.enqueue("wait_in_thread"), app.enqueue("hang")
    app.start("--concurrency=6")
    assert len(app.started(5)) == 3
    [crashed] = app.enqueue("logs_and_dies")
    awa_command("cancel", str(stuck), "--grace-s=0")
    assert app.outcomes([stuck, crashed]) == {("cancelled", 1): 1, ("failed", 1): 1}
    until(lambda: not lives(dict(app.notes())[stuck]))
    until(lambda: "RuntimeError: the command ended with exit status: 3" in app.output())
    app.go()
    assert app.outcomes(others) == {("completed", 1): 4} and len(app.notes()) == 5


def test_a_waiting_job_keeps_its_deadline_and_takes_the_first_free_process(app):
    process = start_busy(app, "hold")
    [job] = app.enqueue("brief", deadline=timedelta(seconds=2))
    until(lambda: len(app.notes("import")) == 2)
    # Outlasts the job's deadline.
    app.connection.execute("select pg_sleep(2.1)")
    app.go()
    assert app.outcomes([job]) == {("completed", 1): 1} and app.started(2) == {process}
    assert app.connection.execute("select run_lease from awa.terminal_jobs where job_id = %s", [job]).fetchone() == (1,)


def test_a_shutdown_releases_a_waiting_job_and_ends_a_starting_process(app):
    start_busy(app, "hold", "--grace-s=600")
    [job] = app.enqueue("brief")
    until(lambda: len(app.notes("import")) == 2)
    app.worker.terminate()
    until(lambda: awa.job_state(app.connection, job) == "available")
    app.go()
    assert "1 completed" in app.end() and "before it reported ready" not in app.output()
    until(lambda: not any(lives(process) for _, process in app.notes("import")))


def test_failing_starts_end_the_worker_only_when_no_process_is_left(app):
    process = start_busy(app, "broken")
    jobs = app.enqueue("brief", 3)
    until(lambda: app.output().count("before it reported ready") >= 4)
    app.go()
    assert app.outcomes(jobs) == {("completed", 1): 3}
    os.kill(process, signal.SIGKILL)
    until(lambda: not lives(process))
    [job] = app.enqueue("brief")
    assert "a broken deploy" in app.end(1)
    assert awa.job_state(app.connection, job) == "available"


def test_processes_start_on_demand_and_the_surplus_exits(app):
    app.define(STARTS)
    app.enqueue("wait_in_thread", 3)
    app.start(FLAG, "--concurrency=50", "--processes=2", "--idle-timeout=1s")
    processes = app.started(3)
    assert len(processes) == len(app.notes("import")) == 3
    app.go()
    until(lambda: sum(map(lives, processes)) == 2)
    app.enqueue("brief", 2)
    assert app.started(5) == processes


def test_a_process_is_replaced_after_its_last_job(app):
    app.define(STARTS)
    app.enqueue("brief", 4)
    app.start(FLAG, "--concurrency=1", "--max-jobs-per-process=2", "--drain")
    assert "4 completed" in app.end() and len(app.started(4)) == 2


def test_processes_start_together_behind_a_slow_task(app):
    start_busy(app, "hold", "--concurrency=5")
    app.enqueue("brief", 4)
    until(lambda: len(app.notes("import")) == 5)
    (app.directory / "hold").unlink()


def test_a_worker_behind_a_pooler_warns_once_with_the_fix(app):
    def fixes(*flags):
        with pgbouncer(app.connection.info) as address:
            define(app, "sql('select 1'); sql('select 1', 'other')", **address)
            app.enqueue("logs_and_dies")
            app.start(*flags, "--drain")
            return re.findall("`(alter role .*?)`", app.end())

    [fix] = fixes(FLAG)
    app.connection.execute(fix)
    try:
        assert not fixes()
    finally:
        app.connection.execute("alter role session_user reset client_connection_check_interval")
