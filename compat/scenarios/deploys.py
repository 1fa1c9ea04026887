"""What a service's deploys leave: declared limits that an operator has changed, declared schedules, and a checkpoint."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from ..build import Tree, attempt
from ..server import Database, Roles, wait_until
from . import jobs
from .jobs import live, task
from .scenario import Form, Scenario
from .workers import differences, effect_changes, working

QUEUES = ["flows"]
UNDECLARED = "select 1 from awa.schedules where name = 'removed' and undeclared_at is not null"
FORMS = [
    Form(
        "declared limits that an operator has changed",
        "select from awa.declared_limits d join awa.queue_limits l using (queue) where d.running <> l.running",
    ),
    Form("a schedule with a key and a hook", "select from awa.schedules where job_options is not null"),
    Form("a schedule that is no longer declared", UNDECLARED),
    Form("a checkpoint", "select from awa.live_jobs where payload ? 'progress'"),
]
EFFECTS = ["import: page 17", "report: failed", "alert: done"]


def populate(tree: Tree, database: Database) -> None:
    binary = tree.binary()
    database.awa(binary, "declare-queue", "flows")
    database.awa(binary, "enqueue", stdin=json.dumps(task("import")))
    with working(tree, database, "deploys", ["first"]):
        wait_until("the import has a checkpoint", lambda: live(database) == {"import": "retryable"})
        wait_until("the schedules are declared", lambda: database.value("select count(*) from awa.schedules") == 2)
    database.awa(binary, "limit", "set", "flows", "--running", "2")
    with working(tree, database, "deploys", ["second"]):
        wait_until("the removed schedule is noticed", lambda: database.sql(UNDECLARED))
    # Neither schedule may become due while the database is stored.
    database.sql("update awa.schedules set next_at = '2996-02-29Z'")
    jobs.age_schedules(database)


def snapshot(binary: Path, database: Database) -> Any:
    return {
        **jobs.snapshot(binary, database, QUEUES),
        "limits": database.awa(binary, "limit", "show", "flows"),
        "schedules": database.awa(binary, "schedules"),
    }


def finish(tree: Tree, roles: Roles, record: Any) -> Iterator[str]:
    binary = tree.binary()
    roles.worker.awa(binary, "reschedule", jobs.ids(record)["import"])
    roles.worker.awa(binary, "schedule", "run", "report")
    # The first run holds the schedule's key.
    repeated = attempt(binary, "schedule", "run", "report", env=roles.worker.env)
    with working(tree, roles.maintainer, "deploys", ["second"]) as printed:
        alerted = "select 1 from awa.terminal_jobs where args ->> 'name' = 'alert'"
        wait_until("the hook has run", lambda: roles.reader.sql(alerted) and not live(roles.reader))
    yield from effect_changes(printed, EFFECTS)
    yield from differences(
        ("the exit code of a run whose key is held", repeated.returncode, 3),
        ("the operator's limit after a restart", roles.reader.value("select running from awa.queue_limits"), 2),
    )


SCENARIO = Scenario([63], FORMS, populate, snapshot, finish)
