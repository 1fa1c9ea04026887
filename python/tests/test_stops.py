"""Deadlines, cancellations and shutdowns end one task, and spare the others in its process."""

import os
import signal
from datetime import timedelta

import pytest
from conftest import awa_command
from workers import lives, shown, until

import awa

SECOND = timedelta(seconds=1)
DRAINS = "its process takes no more jobs"


def test_a_stuck_task_keeps_its_claim_until_its_neighbours_have_finished(app):
    others = app.enqueue("wait") + app.enqueue("wait_in_thread")
    app.start("--concurrency=10", "--deadline-s=600")
    [process] = app.started(2)
    [stuck] = app.enqueue("hang", deadline=SECOND, max_attempts=2)
    until(lambda: DRAINS in app.output())
    later = app.enqueue("wait")
    assert len(app.started(4)) == 2
    assert lives(process) and awa.job_state(app.connection, stuck) == "running"
    claim = "select max(deadline_at - claimed_at) from awa.lease_claim_batches join awa.queue_lanes using (lane_id) where queue = %s"
    assert app.connection.execute(claim, [app.queue]).fetchone() == ((600 + 5 + 2 * 605) * SECOND,)

    app.go()
    app.started(5)
    assert not lives(process), "the second attempt overlaps the first"
    assert app.outcomes(others + later) == {("completed", 1): 3}
    assert sorted(job for job, _ in app.notes()) == [*others, stuck, stuck, *later]
    assert "deadline of 1s, set by the job's `deadline`" in shown(stuck) and "in hang" in shown(stuck)


def test_at_most_four_processes_drain_and_a_shutdown_ends_them(app):
    app.enqueue("wait", 5)
    app.start("--processes=5", "--concurrency=20", "--grace-s=0")
    processes = app.started(5)
    stuck = app.enqueue("hang", 5, deadline=SECOND)
    until(lambda: app.output().count(DRAINS) >= 4)
    app.enqueue("wait")
    assert app.started(11) == processes and app.output().count(DRAINS) == 4
    app.worker.terminate()
    assert "6 released" in app.end()
    assert app.outcomes(stuck) == {("failed", 1): 5}
    until(lambda: not any(map(lives, processes)))


def cancel(app, job):
    app.connection.execute("select awa.cancel(%s, grace => '0 s')", [job])


def test_overdue_threads_free_their_capacity_and_spare_their_neighbour(app):
    other = app.enqueue("wait_in_thread")
    overdue = app.enqueue("hang", 2, deadline=SECOND)
    app.start("--concurrency=3")
    [process] = app.started(3)
    later = app.enqueue("wait_in_thread", 3)
    app.started(5)
    assert lives(process) and sorted(job for job, _ in app.notes()[3:]) == later[:2]
    app.go()
    assert app.outcomes([*other, *overdue, *later]) == {("completed", 1): 4, ("failed", 1): 2}
    until(lambda: not lives(process))
    assert len(app.notes()) == 6


def test_a_cancelled_thread_does_not_overlap_the_next_job_of_its_ordering_key(app):
    app.define("@task\ndef debit(account): hang._function()")
    awa_command("limit", "set", app.queue, "--order-by", "account")
    app.enqueue("debit", args={"account": 1})
    stuck, following = app.enqueue("debit", 2, {"account": 2})
    app.start()
    [process] = app.started(2)
    cancel(app, stuck)
    until(lambda: following in dict(app.notes()))
    assert not lives(process)


@pytest.mark.parametrize("kind", ["hang", "block", "hangs_in_thread"])
def test_a_cancelled_task_has_ended_when_the_command_succeeds(app, kind):
    app.define("@task\nasync def hangs_in_thread(): await asyncio.to_thread(hang._function)")
    others = app.enqueue("wait") + app.enqueue("wait_in_thread")
    app.start()
    [process] = app.started(2)
    [stuck] = app.enqueue(kind)
    app.started(3)
    assert "its worker stopped it" in awa_command("cancel", str(stuck), "--grace-s=1")
    assert not lives(process)
    app.go()
    assert app.outcomes(others) == {("completed", 1): 2}


def test_a_stopped_attempt_lasts_as_long_as_its_call_in_a_thread(app):
    app.define("""
@task
async def awaits_thread():
    try:
        await asyncio.to_thread(wait_in_thread._function)
    finally:
        note("end")
""")
    [overdue] = app.enqueue("awaits_thread", deadline=SECOND)
    app.start()
    [process] = app.started(1)
    until(lambda: app.notes("end"))
    assert app.outcomes(app.enqueue("nap")) == {("completed", 1): 1}
    assert awa.job_state(app.connection, overdue) == "running"
    app.go()
    assert app.outcomes([overdue]) == {("failed", 1): 1}
    assert lives(process)


def test_a_lost_lease_ends_the_wait_for_neighbours(app):
    app.enqueue("wait")
    [stuck] = app.enqueue("hang", deadline=SECOND)
    app.start()
    [process] = app.started(2)
    until(lambda: DRAINS in app.output())
    with app.connection.transaction():
        # No heartbeat gets through.
        app.connection.execute("lock table awa.workers")
        until(lambda: not lives(process))
    assert app.outcomes([stuck]) == {("failed", 1): 1}


def test_a_stopped_task_has_time_to_clean_up(app):
    app.define("""
@task
async def tidy():
    try:
        await asyncio.sleep(1000)
    finally:
        await asyncio.sleep(1)
        note("end")

@task
def late():
    time.sleep(2)
""")
    tidy, late = app.enqueue("tidy", deadline=SECOND), app.enqueue("late", deadline=SECOND)
    app.start()
    assert (app.outcomes(tidy), app.outcomes(late)) == ({("failed", 1): 1}, {("completed", 1): 1})
    [(_, process)] = app.notes("end")
    assert lives(process) and "in tidy" in shown(tidy[0])


def test_a_released_neighbour_says_why_it_ran_again(app):
    # The grace period uses over a tenth of the deadline.
    [other], [stuck] = app.enqueue("wait", deadline=30 * SECOND, max_attempts=2), app.enqueue("hang")
    app.start()
    app.started(2)
    awa_command("cancel", str(stuck), "--grace-s=3")
    app.go()
    assert app.outcomes([other]) == {("completed", 1): 1}
    assert "deferred" in shown(other) and "this job runs again" in shown(other)


def test_a_signal_to_every_process_keeps_the_grace_period(app):
    app.define("""
@task
def ends_its_children():
    import multiprocessing, subprocess
    forked, started = multiprocessing.get_context("fork").Process(target=time.sleep, args=[600]), subprocess.Popen(["sleep", "600"])
    forked.start(), forked.terminate(), started.terminate(), forked.join()
    assert (forked.exitcode, started.wait()) == (-15, -15)
""")
    jobs = app.enqueue("wait") + app.enqueue("wait_in_thread")
    app.start("--grace-s=600")
    [process] = app.started(2)
    assert app.outcomes(app.enqueue("ends_its_children")) == {("completed", 1): 1}
    app.worker.terminate()
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        os.kill(process, number)
    app.go()
    assert "3 completed" in app.end()
    assert sorted(job for job, _ in app.notes()) == jobs


DEADLINES = """
for kind, seconds in ("short", 0.5), ("long", 7200):
    awa.task(queue=os.environ["QUEUE"], kind=kind, deadline=timedelta(seconds=seconds))(wait._function)
"""


def test_a_tasks_deadline_replaces_the_default(app):
    app.define(DEADLINES)
    others, [short] = app.enqueue("long") + app.enqueue("short", deadline=600 * SECOND), app.enqueue("short")
    app.start()
    assert app.outcomes([short]) == {("failed", 1): 1}
    assert "set by the task's `deadline`" in shown(short)
    claim = "select min(deadline_at - claimed_at) from awa.lease_claim_batches join awa.queue_lanes using (lane_id) where queue = %s"
    assert app.connection.execute(claim, [app.queue]).fetchone()[0] >= 7200 * SECOND
    app.go()
    assert app.outcomes(others) == {("completed", 1): 2}
    assert "cuts the deadline" not in app.output()


def test_the_flag_caps_a_tasks_deadline(app):
    app.define(DEADLINES)
    [long] = app.enqueue("long")
    app.start("--deadline-s=1", "--drain")
    assert 'cuts the deadline of "long"' in app.end()
    assert "deadline of 1s, set by --deadline-s" in shown(long)


SLOW_ANSWERS = """
import awa._stacks

def of_thread(thread, delays=iter({delays})):
    time.sleep(next(delays))

awa._stacks.of_thread = of_thread
"""


def test_a_process_that_answers_many_stops_slowly_is_not_killed(app):
    app.define(SLOW_ANSWERS.format(delays=[1] * 8))
    neighbour = app.enqueue("wait_in_thread")
    stopped = app.enqueue("cooperate", 8, deadline=2 * SECOND)
    app.start("--concurrency=10")
    [process] = app.started(9)
    assert app.outcomes(stopped) == {("failed", 1): 8}
    app.go()
    assert app.outcomes(neighbour) == {("completed", 1): 1}
    assert sorted(app.notes()) == [(job, process) for job in neighbour + stopped]


def test_a_process_with_only_stuck_jobs_answers_every_stop_before_it_is_killed(app):
    app.define(SLOW_ANSWERS.format(delays=[1] * 8))
    stuck = app.enqueue("hang", 8, deadline=2 * SECOND)
    app.start("--concurrency=10")
    [process] = app.started(8)
    until(lambda: not lives(process))
    assert app.outcomes(stuck) == {("failed", 1): 8}
    assert all("DeadlineExceeded" in shown(job) for job in stuck)


def test_a_process_that_freezes_between_two_answers_is_killed(app):
    app.define(SLOW_ANSWERS.format(delays=[2, 1000]))
    neighbour = app.enqueue("wait_in_thread")
    app.enqueue("cooperate", 2, deadline=2 * SECOND)
    app.start("--concurrency=10")
    [process] = app.started(3)
    until(lambda: not lives(process))
    app.go()
    assert app.outcomes(neighbour) == {("completed", 1): 1}
