"""Checks that `Failed` means that no effect is in doubt, beside the workers of a release."""

import json
from collections.abc import Iterable, Iterator

from . import helpers, workflows
from .build import V058, Tree, run
from .server import Database, wait_until
from .workflows import live, task

# The verdict on a child after each fault. "exit" ends its worker, and "kill" its command.
CHILDREN = {"none": "done", "reject": "failed", **dict.fromkeys(["hang", "panic", "exit", "kill"], "unknown")}
# The verdict on a step whose tries meet these faults in turn.
TRIES = {"reject": "failed", "panic,none": "done", "panic,reject": "unknown"}


def start(database: Database, name: str, place: str, fault: str) -> None:
    database.sql(f"select awa.track('{json.dumps(task(name, [place, fault], max_attempts=1))}')")


def send(database: Database, names: Iterable[str], signal: str) -> None:
    database.sql(";".join(f"select awa.signal_at('{name}/{signal}', '7')" for name in names))


def wait_until_suspended(database: Database) -> None:
    wait_until("every job is suspended", lambda: set(live(database).values()) == {"waiting_external"})


def finish(tree: Tree, database: Database, verdicts: dict[str, str], left: dict[str, str]) -> Iterator[str]:
    with workflows.working(tree, database, "doubt", ["flows"]) as printed:
        wait_until("the jobs have finished", lambda: live(database).items() <= left.items())
    expected = [f"{name}: {verdict}" for name, verdict in verdicts.items()]
    yield from (f"run by {tree.name}: {problem}" for problem in workflows.effect_changes(printed, expected, []))


def run_children(old: Tree, database: Database, when: str) -> dict[str, str]:
    """Let the release run a child for each fault. Return the verdicts that their suspended parents should get."""
    for fault in CHILDREN:
        start(database, f"{when}-{fault}", "child", fault)
    run(helpers.programs(old)["doubt"], "exit", env=database.env)
    wait_until("the command has a job", lambda: f"{when}-kill/child" in live(database))
    database.awa(old.binary(), "work", "kill", "--drain", "--exec", "kill -USR1 $$")
    wait_until_suspended(database)
    return {f"{when}-{fault}": verdict for fault, verdict in CHILDREN.items()}


def check_children(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    database = server.install(old.binary())
    for queue in ("flows", "exit", "kill"):
        database.awa(old.binary(), "declare-queue", queue)
    stored = {}
    with workflows.working(old, database, "doubt", ["flows"]):
        if old.name == V058:
            # That release takes a panic for a certain failure, and a stored verdict never changes.
            stored = {"stored": "failed"}
            send(database, stored, "judge")
            start(database, "stored", "child", "panic")
            wait_until("the verdict is stored", lambda: database.sql("select 1 from awa.promises where address = 'stored/finish'"))
        verdicts = run_children(old, database, "before")
        database.awa(new.binary(), "migrate")
        verdicts |= run_children(old, database, "after")
    send(database, verdicts, "judge")
    send(database, verdicts | stored, "finish")
    for tree in (new, old) if old.is_since(V058) else (new,):
        copy = database.copy()
        copy.awa(new.binary(), "accept-copy")
        yield from finish(tree, copy, verdicts | stored, {})


def check_steps(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    """Let the release resume jobs with today's tries, and a job with a doubt marker."""
    database = server.install(new.binary())
    database.awa(new.binary(), "declare-queue", "flows")
    for faults in TRIES:
        start(database, faults, "try", faults)
    start(database, "marked", "step", "panic")
    unknown = "panic,reject"
    job = workflows.job_id(database, unknown)
    marked = workflows.job_id(database, "marked")
    with workflows.working(new, database, "doubt", ["flows"]):
        wait_until_suspended(database)
    if not database.sql(f"select 1 from awa.promises where job_id = {marked} and name like 'ship_doubt %'"):
        yield "the step that panicked has no doubt marker"
    for row in database.sql("select job_id from awa.promises where name = ''"):
        database.awa(old.binary(), "show", str(row["job_id"]))
    database.awa(new.binary(), "retry", marked, "--args", json.dumps(task("marked", ["step", "none"])["args"]))
    verdicts = {**TRIES, "marked": "done"}
    send(database, verdicts, "finish")
    if old.is_since(V058):
        yield from finish(old, database, verdicts, {})
        return
    del verdicts[unknown]
    yield from finish(old, database, {**verdicts, "reject/refund": "done"}, {unknown: "scheduled"})
    if "older release" not in json.dumps(database.awa(new.binary(), "show", job)):
        yield "the release did not defer the job with an unknown try"
    database.awa(new.binary(), "reschedule", job)
    yield from finish(new, database, {unknown: "unknown"}, {})


def check(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    yield from check_children(old, new, server)
    yield from check_steps(old, new, server)
