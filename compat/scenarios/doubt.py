"""Suspended parents of children that were rejected, timed out, panicked or died, and tries that met such faults.

A verdict of `failed` must mean that no effect is in doubt.
"""

import json
from collections.abc import Iterable, Iterator, Mapping
from functools import partial
from typing import Any

from .. import helpers
from ..build import Tree, run
from ..server import Database, Roles, wait_until
from . import jobs
from .jobs import live, task, track
from .scenario import Form, Scenario
from .workers import effect_changes, working

QUEUES = ["flows", "exit", "kill"]
# The verdict on a child after each fault. "exit" ends its worker, and "kill" its command.
CHILDREN = {"none": "done", "reject": "failed", **dict.fromkeys(["hang", "panic", "exit", "kill"], "unknown")}
# The verdict on a step whose tries meet these faults in turn.
TRIES = {"reject": "failed", "panic,none": "done", "panic,reject": "unknown"}
# These parents have stored their verdict on a child that panicked, and it never changes. v058 was wrongly certain.
JUDGED = {"misjudged": "failed", "judged": "unknown"}
# The step of `marked` has panicked, and succeeds after a retry.
STEPS = {**TRIES, "marked": "done"}
VERDICTS = {**{f"stored-{fault}": verdict for fault, verdict in CHILDREN.items()}, **JUDGED, **STEPS}
TASK = "select from awa.live_jobs where args ->> 'name' ="
FAILURE = "select from awa.promises p join awa.terminal_jobs j using (job_id) where p.name = '' and p.outcome = 'failed'"
DOUBT_MARKER = "select 1 from awa.promises where name like 'ship_doubt %'"
FORMS = [
    *(
        Form(f"a child that failed by `{fault}`", f"{FAILURE} and j.args ->> 'name' = 'stored-{fault}/child'")
        for fault, verdict in CHILDREN.items()
        if verdict != "done"
    ),
    Form("a failure without `is_in_doubt`", f"{FAILURE} and not to_jsonb(p) ? 'is_in_doubt'", [57, 58]),
    Form("a failure with `is_in_doubt`", f"{FAILURE} and p.is_in_doubt", [63]),
    Form("a parent that took a panic for a certain failure", f"{TASK} 'misjudged'", [58]),
    Form("a parent that has stored its doubt", f"{TASK} 'judged'", [63]),
    Form("a parent's verdict", r"select from awa.promises where name like E'%\tverdict\thandled'", [58, 63]),
    Form("a step's doubt marker", DOUBT_MARKER, [63]),
]


def start(database: Database, name: str, place: str, fault: str) -> None:
    track(database, task(name, [place, fault], max_attempts=1))


def send(database: Database, names: Iterable[str], signal: str) -> None:
    database.sql(";".join(f"select awa.signal_at('{name}/{signal}', '7')" for name in names))


def wait_until_suspended(database: Database) -> None:
    wait_until("every job is suspended", lambda: set(live(database).values()) == {"waiting_external"})


def run_children(tree: Tree, database: Database, prefix: str) -> dict[str, str]:
    """Run a child for each fault, beside a worker of `flows`. Return the verdicts that their suspended parents should get."""
    for fault in CHILDREN:
        start(database, f"{prefix}-{fault}", "child", fault)
    run(helpers.workers(tree)["doubt"], "exit", env=database.env)
    wait_until("the command has a job", lambda: f"{prefix}-kill/child" in live(database))
    database.awa(tree.binary(), "work", "kill", "--drain", "--exec", "kill -USR1 $$")
    wait_until_suspended(database)
    wait_until("the children have ended", lambda: not any(name.endswith("/child") for name in live(database)))
    return {f"{prefix}-{fault}": verdict for fault, verdict in CHILDREN.items()}


def start_steps(database: Database) -> None:
    for faults in TRIES:
        start(database, faults, "try", faults)
    start(database, "marked", "step", "panic")


def retry_marked(tree: Tree, database: Database, id: str) -> None:
    database.awa(tree.binary(), "retry", id, "--args", json.dumps(task("marked", ["step", "none"])["args"]))


def judge(tree: Tree, database: Database, verdicts: Mapping[str, str]) -> Iterator[str]:
    """Let the suspended jobs finish, and compare the verdicts that they print."""
    send(database, verdicts, "judge")
    send(database, verdicts, "finish")
    with working(tree, database, "doubt", ["flows"]) as printed:
        wait_until("the jobs have finished", lambda: not live(database))
    yield from effect_changes(printed, [f"{name}: {verdict}" for name, verdict in verdicts.items()])


def populate(tree: Tree, database: Database) -> None:
    for queue in QUEUES:
        database.awa(tree.binary(), "declare-queue", queue)
    with working(tree, database, "doubt", ["flows"]):
        send(database, ["judged"], "judge")
        start(database, "judged", "child", "panic")
        wait_until("the verdict is stored", lambda: database.sql("select 1 from awa.promises where address = 'judged/finish'"))
        start_steps(database)
        run_children(tree, database, "stored")


def finish(tree: Tree, roles: Roles, record: Any) -> Iterator[str]:
    ids = jobs.ids(record)
    # No leader runs yet, so the failure is still stored, however old the database is.
    if "marked" in ids:
        retry_marked(tree, roles.worker, ids["marked"])
    yield from judge(tree, roles.maintainer, {name: VERDICTS[name] for name in ids if not name.endswith("/child")})


SCENARIO = Scenario([57, 58, 63], FORMS, populate, partial(jobs.snapshot, queues=QUEUES), finish)
