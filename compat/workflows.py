"""Migrates a stored database with suspended, parked, ordered and batched jobs and schedules, and runs them to their end."""

import json
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

from . import helpers, upgrades
from .build import Failed, Tree
from .compare import json_changes, without_internal_times
from .server import Database, background, wait_until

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


def task(name: str, action: Any = "complete", queue: str = "flows", key: Any = None, **fields: Any) -> Any:
    return {"kind": "task", "queue": queue, "args": {"name": name, "action": action, "key": key}, **fields}


def live(database: Database) -> dict[str, str]:
    """Return the state of each unfinished task."""
    rows = database.sql("select args ->> 'name' as name, state::text from awa.live_jobs where kind = 'task'")
    return {row["name"]: row["state"] for row in rows}


def job_id(database: Database, name: str) -> str:
    return str(database.value(f"select job_id from awa.live_jobs where args ->> 'name' = '{name}'"))


def token(job: Any) -> str:
    return next(str(step["token"]) for step in job["workflow"]["steps"] if step["name"] == "paid")


def schedule_states(database: Database) -> dict[str, str]:
    return {row["name"]: row["state"] for row in database.sql("select name, state from awa.list_schedules()")}


@contextmanager
def working(tree: Tree, database: Database, program: str, queues: list[str]) -> Iterator[list[str]]:
    """Run a worker program until the block ends, and then fill the list with the lines that it printed."""
    printed: list[str] = []
    with background(helpers.programs(tree)[program], *queues, env=database.env) as process:
        yield printed
        process.terminate()
        printed += process.communicate()[0].splitlines()
        if process.returncode != 0:
            raise Failed(f"{program}.rs exited with {process.returncode}")


def populate(tree: Tree, database: Database) -> None:
    def awa(command: str, *arguments: str, stdin: str = "") -> Any:
        return database.awa(tree.binary(), *command.split(), *arguments, stdin=stdin)

    def enqueue(*jobs: Any) -> None:
        for job in jobs:
            awa("enqueue", stdin=json.dumps(job))

    def track(job: Any, after: str = "") -> Any:
        return database.value(f"select awa.track('{json.dumps(job)}', '{{{after}}}')")

    awa("migrate")
    for queue in QUEUES:
        awa(f"declare-queue {queue} --shards 2")
    suspended = track(task("suspended", "await_signal"))
    track(task("dependent", "read_parent"), after=suspended)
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
        **upgrades.snapshot(binary, database, QUEUES),
        "limits": {queue: database.awa(binary, "limit", "show", queue) for queue in ("ordered", "grouped")},
        "schedules": database.awa(binary, "schedules"),
        "definitions": database.sql(DEFINITIONS),
    }


def effect_changes(printed: list[str], effects: list[str], ordered: list[str]) -> Iterator[str]:
    yield from (f"missing effect: {line}" for line in Counter(effects) - Counter(printed))
    yield from (f"unexpected or repeated effect: {line}" for line in Counter(printed) - Counter(effects))
    if (order := [line for line in printed if line in ordered]) != ordered:
        yield f"the order of one key's jobs: {order} instead of {ordered}"


def finish(tree: Tree, roles: dict[str, Database], before: Any) -> Iterator[str]:
    """See that blocked jobs stay blocked beside a worker, and then unblock them."""
    binary, producer, operator, reader = tree.binary(), roles["producer"], roles["worker"], roles["reader"]
    jobs = {job["args"]["name"]: job for job in before["jobs"].values()}
    blocked = {name: state for name, state in live(reader).items() if name not in ("signalled", "sleeping")}
    free = [task("free key", queue="ordered", key="b", priority=4), task("free group", queue="grouped", key="b")]
    producer.awa(binary, "enqueue", stdin=json.dumps(free))
    ticks = "select kind, args from awa.live_jobs where kind in ('due', 'paused')"

    with working(tree, roles["maintainer"], "workflows", SERVED) as printed:
        wait_until("the jobs that nothing blocks have finished", lambda: live(reader).keys() <= blocked.keys())
        if (left := live(reader)) != blocked:
            raise Failed(f"these jobs did not stay blocked: {sorted(blocked.items() - left.items())}")
        producer.awa(binary, "signal", token(jobs["suspended"]), "1000")
        for name in ("head", "retryable member", "scheduled member"):
            operator.awa(binary, "reschedule", str(jobs[name]["job"]))
        operator.awa(binary, "limit", "resume", "grouped", "a")
        wait_until("all jobs have finished", lambda: not live(reader))
        wait_until("the due schedule has fired", lambda: reader.sql(ticks))
        wait_until("the pending schedule is validated", lambda: "pending" not in schedule_states(reader).values())

    yield from effect_changes(printed, EFFECTS, ORDERED)
    result = producer.value(f"select value from awa.result('{jobs['follow-up']['workflow']['handle']}')")
    for what, found, expected in [
        ("the follow-up's result", result, "2 completed, 2 failed"),
        ("the schedules' jobs", reader.sql(ticks), [{"kind": "due", "args": {"to": "zoë"}}]),
        ("the schedules' states", schedule_states(reader), {"due": "active", "paused": "paused", "pending": "active"}),
        ("the schedules", reader.sql(DEFINITIONS), before["definitions"]),
    ]:
        if found != expected:
            yield f"{what}: {found} instead of {expected}"


def check(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    return upgrade_stored(f"{old.name}-workflows", old, new, server, snapshot, finish)


def upgrade_stored(
    fixture: str,
    old: Tree,
    new: Tree,
    server: Database,
    snapshot: Callable[[Path, Database], Any],
    finish: Callable[[Tree, dict[str, Database], Any], Iterator[str]],
) -> Iterator[str]:
    """Migrate a stored database, and let today's programs and the release's each read a copy and finish its jobs."""
    original = server.create()
    before = without_internal_times(upgrades.restore(fixture, original))
    yield from upgrades.upgrade_by_script(new.binary(), original)
    granted = original.create_roles(old.binary())
    original.awa(new.binary(), "migrate")
    for tree in (new, old):
        owner = original.copy()
        roles = {access: replace(role, name=owner.name) for access, role in granted.items()}
        owner.awa(new.binary(), "accept-copy")
        after = snapshot(tree.binary(), roles["reader"])
        yield from (f"read by {tree.name}: {change}" for change in json_changes(before, after, exact=True))
        yield from (f"read by {tree.name}: job {id} appeared" for id in after["jobs"].keys() - before["jobs"].keys())
        yield from (f"run by {tree.name}: {problem}" for problem in finish(tree, roles, before))
