"""A task that has learned of a stop may have skipped work, so its return doesn't complete its job."""

import subprocess
import sys
from datetime import timedelta

import pytest
from django_versions import Shop
from workers import until

import awa

TASKS = """
def await_reason():
    note()
    while not (reason := awa.current_attempt().stop_reason):
        time.sleep(0.01)
    note(reason)

@task
def leaves_loop():
    note()
    while not awa.current_attempt().is_stopping:
        time.sleep(0.01)

@task
async def swallows():
    try:
        await wait._function()
    except asyncio.CancelledError:
        pass

@task
def reads_reason():
    assert not awa.current_attempt().is_stopping
    await_reason()

@task
def gives_up():
    leaves_loop._function()
    raise awa.GiveUp("half done")

@awa.around_attempt
def checks_afterwards(attempt):
    yield
    assert attempt.is_stopping
"""
DJANGO_TASKS = """
import asyncio, time
from contextlib import suppress
from datetime import timedelta
import awa, awa.django
from django_tasks import signals, task

def finished(task_result, **_):
    with open("finished", "a") as file:
        print(task_result.id, task_result.status, file=file)

signals.task_finished.connect(finished)
overdue = awa.django.options(max_attempts=1, deadline=timedelta(seconds=0.5))

@task(queue_name="QUEUE")
@overdue
def polls(name):
    while not getattr(awa.current_attempt(), name):
        time.sleep(0.01)

@task(queue_name="QUEUE")
@overdue
async def swallows():
    with suppress(asyncio.CancelledError):
        await asyncio.sleep(1000)
"""


@pytest.mark.parametrize(("reason", "state"), [("deadline", "failed"), ("cancelled", "cancelled"), ("shutdown", "available")])
def test_only_a_task_that_has_not_seen_the_stop_completes(app, reason, state):
    app.define(TASKS)
    options = {"deadline": timedelta(seconds=1)} if reason == "deadline" else {"max_attempts": 2}
    jobs = [job for kind in ("leaves_loop", "swallows", "reads_reason", "gives_up") for job in app.enqueue(kind, **options)]
    app.start("--grace-s=6")
    app.started(len(jobs))
    if reason == "cancelled":
        subprocess.run([sys.executable, "-m", "awa", "cancel", *map(str, jobs), "--grace-s=600"], timeout=180, check=True)
    elif reason == "shutdown":
        app.worker.terminate()
        app.end()
    until(lambda: awa.counts(app.connection, app.queue).running == 0)
    assert [awa.job_state(app.connection, job) for job in jobs] == [state, state, "completed", "failed"]
    assert len(app.notes(reason)) == 1


def test_djangos_status_and_signal_agree_with_the_outcome(tmp_path, queue):
    script = """
results = [polls.enqueue("is_stopping"), swallows.enqueue(), polls.enqueue("stop_reason")]
work(*results)
assert [it.status for it in results] == ["FAILED", "FAILED", "SUCCESSFUL"], results
assert sorted(open("finished")) == sorted(f"{it.id} {it.status}\\n" for it in results)
"""
    Shop(tmp_path, queue).write(DJANGO_TASKS).run(script)
