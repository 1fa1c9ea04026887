"""Tasks take named rates through their worker."""

import pytest
from conftest import awa_command
from workers import shown, until

import awa
import awa.testing

TASKS = """
@task
def call(rate: str, cost: int):
    awa.current_attempt().take_rate(rate, cost)
    note("called")

@task
async def call_twice(rate: str, cost: int):
    attempt = awa.current_attempt()
    await asyncio.gather(attempt.atake_rate(rate, cost), attempt.atake_rate(rate, cost))
    note("called")

@task
async def blocks(rate: str, cost: int):
    awa.current_attempt().take_rate(rate, cost)
"""


def start(app, rate, burst, mode="--threads"):
    awa_command("rate", "set", app.queue, rate, "--burst", str(burst))
    app.define(TASKS)
    app.start(mode)


def enqueue(app, kind, cost, count=1, rate=None):
    return app.enqueue(kind, count, args={"rate": rate or app.queue, "cost": cost})


@pytest.fixture
def app(app):
    app.mode = []
    return app


@pytest.mark.parametrize("mode", ["--threads", "--process-per-task"])
def test_tasks_share_a_rate_and_are_snoozed_once_it_is_used_up(app, mode):
    start(app, "1/h", 7, mode)
    jobs = enqueue(app, "call", 3) + enqueue(app, "call_twice", 2)
    assert app.outcomes(jobs) == {("completed", 1): 2}
    jobs = enqueue(app, "call", 1) + enqueue(app, "call_twice", 1)
    query = "select count(*) from awa.live_jobs where job_id = any(%s) and attempt = 0 and run_at > now() + '50 min'"
    until(lambda: app.connection.execute(query, [jobs]).fetchone() == (2,))
    assert len(app.notes("called")) == 2


def test_a_mistake_fails_the_attempt_with_its_reason(app):
    start(app, "1/h", 7)
    expected = {
        "exceeds the burst": enqueue(app, "call", 8),
        "is not declared": enqueue(app, "call_twice", 1, rate="missing"),
        "must lie between 0 and": enqueue(app, "call", -1),
        "use `await attempt.atake_rate": enqueue(app, "blocks", 1),
    }
    for words, jobs in expected.items():
        assert app.outcomes(jobs) == {("failed", 1): 1}
        assert words in shown(jobs[0])
    assert app.notes("called") == []


@pytest.mark.parametrize("kind", ["call", "call_twice"])
def test_a_cancelled_task_stops_waiting(app, kind):
    start(app, "1/s", 9)
    assert app.outcomes(enqueue(app, "call", 0)) == {("completed", 1): 1}
    app.connection.execute("select awa.take_rate(%s, 9)", [app.queue])
    [job] = enqueue(app, kind, 9)
    until(lambda: app.connection.execute("select level > 9e6 from awa.rate_buckets where name = %s", [app.queue]).fetchone()[0])
    app.connection.execute("select awa.cancel(%s, '1 hour')", [job])
    until(lambda: app.connection.execute("select awa.job_state(%s)::text", [job]).fetchone() != ("running",))
    assert len(app.notes("called")) == 1


def test_a_test_takes_no_rate(connection, queue):
    with awa.testing.capture() as jobs:
        awa.enqueue(connection, queue, "call", {})
        assert len(jobs.run(connection, {"call": lambda attempt: attempt.take_rate("missing", 5)})) == 1
