"""Suspended, parked, ordered and batched jobs, dependencies, failure hooks, limits and schedules."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from ..build import Failed, Tree
from ..server import Database, Roles, wait_until
from . import jobs
from .jobs import job_id, live, task, track
from .scenario import Form, Scenario
from .workers import differences, effect_changes, working

SERVED = ["flows", "ordered", "grouped"]
# No worker serves the queue of the schedules, so their jobs can be counted.
QUEUES = [*SERVED, "ticks"]
ORDERED = ["head: attempt 2", "second: attempt 1", "third: attempt 1", "fourth: attempt 1"]
# What workflows.rs prints after the upgrade. Steps and jobs that had finished before it must print nothing.
EFFECTS = [
    *ORDERED,
    "suspended: quoted 17, paid 1000",
    "signalled: quoted 17, paid 5",
    "sleeping: quoted 17",
    "watching: quoted 17, paid 1000",
    "dependent: quoted 17, paid 1000",
    "retryable member: attempt 2",
    "pending hook: boom",
    "follow-up: 2 completed, 2 failed",
    "parked 1: attempt 1",
    "parked 2: attempt 1",
    "free key: attempt 1",
    "free group: attempt 1",
]
DEFINITIONS = """
select name, expression, zone, queue, kind, args, catch_up, skip_overlap from awa.list_schedules() order by name
"""
FORMS = [
    Form("a suspended job", "select from awa.live_jobs where state = 'waiting_external'"),
    Form("a failure hook", "select from awa.failure_hooks"),
    Form("the head of an ordering key", "select from awa.flow_orders"),
    Form("a paused group", "select from awa.group_pauses"),
    Form("an ordered queue without a count of heads", "select from awa.flow_queues q where not to_jsonb(q) ? 'heads'", [53]),
]


def token(job: Any) -> str:
    return next(str(step["token"]) for step in job["workflow"]["steps"] if step["name"] == "paid")


def schedule_states(database: Database) -> dict[str, str]:
    return {row["name"]: row["state"] for row in database.sql("select name, state from awa.list_schedules()")}


def populate(tree: Tree, database: Database) -> None:
    def awa(command: str, *arguments: str, stdin: str = "") -> Any:
        return database.awa(tree.binary(), *command.split(), *arguments, stdin=stdin)

    def enqueue(*documents: Any) -> None:
        for job in documents:
            awa("enqueue", stdin=json.dumps(job))

    for queue in QUEUES:
        awa(f"declare-queue {queue} --shards 2")
    suspended = track(database, task("suspended", "await_signal"))
    track(database, task("dependent", "read_parent"), after=suspended)
    enqueue(task("watching", {"await_job": suspended}), task("signalled", "await_signal"), task("sleeping", "sleep"))
    members = [
        task("completed member"),
        task("failed member", "fail", on_failure=task("completed hook", "read_failure")),
        task("retryable member", "fail_once"),
        task("scheduled member", "fail", run_at="2999-01-01T00:00:00Z", on_failure=task("pending hook", "read_failure")),
    ]
    database.sql(f"select awa.batch('{json.dumps(members)}', '{json.dumps(task('follow-up', 'read_batch'))}')")

    # Without their ordering key, these jobs would run in the opposite order.
    awa("limit set ordered --order-by key")
    enqueue(task("head", "fail_once", "ordered", "a", priority=4))
    enqueue(task("second", queue="ordered", key="a", priority=3, shard=1), task("third", queue="ordered", key="a"))
    awa("limit set grouped --running 4 --rate 100/s --group-by key --group-running 2")
    awa("limit override grouped a --running 1")
    awa("limit pause grouped a")
    enqueue(*(task(f"parked {n}", queue="grouped", key="a") for n in (1, 2)))

    expected = {
        **dict.fromkeys(["suspended", "signalled", "watching", "dependent", "follow-up"], "waiting_external"),
        **dict.fromkeys(["sleeping", "scheduled member"], "scheduled"),
        **dict.fromkeys(["head", "retryable member"], "retryable"),
        **dict.fromkeys(["second", "third", "parked 1", "parked 2"], "available"),
    }
    with working(tree, database, "workflows", SERVED):
        wait_until("every job is blocked", lambda: live(database) == expected)
        wait_until("held jobs are parked", lambda: database.value("select count(*) from awa.deferred_jobs") >= len(expected))

    # No worker sees the rest before the upgrade.
    awa("signal", token(awa("show", job_id(database, "signalled"))), "5")
    enqueue(task("fourth", queue="ordered", key="a", priority=1))
    for name in ("due", "paused"):
        job = json.dumps({"kind": name, "queue": "ticks", "args": {"to": "zoë"}})
        awa(f"schedule set {name} --zone Europe/London --catch-up 3 --skip-overlap", "--cron=* * * * *", "--job", job)
    awa("schedule pause paused --by ada")
    database.sql("""select awa.set_schedule('pending', '0 0 29 2 *', '{"queue": "ticks", "kind": "pending"}')""")


def snapshot(binary: Path, database: Database) -> Any:
    """Return the jobs, counts, limits and schedules."""
    return {
        **jobs.snapshot(binary, database, QUEUES),
        "limits": {queue: database.awa(binary, "limit", "show", queue) for queue in ("ordered", "grouped")},
        "schedules": database.awa(binary, "schedules"),
        "definitions": database.sql(DEFINITIONS),
    }


def finish(tree: Tree, roles: Roles, record: Any) -> Iterator[str]:
    """See that blocked jobs stay blocked beside a worker, and then unblock them."""
    binary, producer, operator, reader = tree.binary(), roles.producer, roles.worker, roles.reader
    tasks = {job["args"]["name"]: job for job in record["jobs"].values()}
    blocked = {name: state for name, state in live(reader).items() if name not in ("signalled", "sleeping")}
    free = [task("free key", queue="ordered", key="b", priority=4), task("free group", queue="grouped", key="b")]
    producer.awa(binary, "enqueue", stdin=json.dumps(free))
    ticks = "select kind, args from awa.live_jobs where kind in ('due', 'paused')"

    with working(tree, roles.maintainer, "workflows", SERVED) as printed:
        wait_until("the jobs that nothing blocks have finished", lambda: live(reader).keys() <= blocked.keys())
        if (left := live(reader)) != blocked:
            raise Failed(f"these jobs did not stay blocked: {sorted(blocked.items() - left.items())}")
        producer.awa(binary, "signal", token(tasks["suspended"]), "1000")
        for name in ("head", "retryable member", "scheduled member"):
            operator.awa(binary, "reschedule", str(tasks[name]["job"]))
        operator.awa(binary, "limit", "resume", "grouped", "a")
        wait_until("all jobs have finished", lambda: not live(reader))
        wait_until("the due schedule has fired", lambda: reader.sql(ticks))
        wait_until("the pending schedule is validated", lambda: "pending" not in schedule_states(reader).values())

    yield from effect_changes(printed, EFFECTS, ORDERED)
    result = producer.value(f"select value from awa.result('{tasks['follow-up']['workflow']['handle']}')")
    yield from differences(
        ("the follow-up's result", result, "2 completed, 2 failed"),
        ("the schedules' jobs", reader.sql(ticks), [{"kind": "due", "args": {"to": "zoë"}}]),
        ("the schedules' states", schedule_states(reader), {"due": "active", "paused": "paused", "pending": "active"}),
        ("the schedules", reader.sql(DEFINITIONS), record["definitions"]),
    )


SCENARIO = Scenario([53, 57, 58, 63], FORMS, populate, snapshot, finish)
