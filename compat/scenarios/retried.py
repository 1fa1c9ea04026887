"""Live jobs whose registrations are still settled, because the command of v053 retried them.

From v057 on, one of them is the member of a strict batch that is still failed.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

from ..build import Tree
from ..server import Database, Roles, wait_until
from . import jobs
from .jobs import live, task, track
from .scenario import Form, Scenario
from .workers import differences, effect_changes, working

QUEUES = ["flows"]
SETTLED = "select from awa.live_jobs j join awa.promises p on p.job_id = j.job_id and p.name = ''"
FORMS = [
    Form("a live job whose registration is failed", f"{SETTLED} where p.outcome = 'failed'", is_converted=True),
    Form("a live job whose registration is cancelled", f"{SETTLED} where p.outcome = 'cancelled'", is_converted=True),
    Form(
        "a failed strict batch",
        "select from awa.promises where is_strict and outcome = 'failed'",
        [57, 58, 63],
        is_converted=True,
    ),
]
EFFECTS = ["failed: attempt 1", "cancelled: attempt 1", "dependant: attempt 1", "late dependant: attempt 1"]
BATCH_EFFECTS = ["member: attempt 1", "follow-up: 1 completed, 0 failed"]


def snapshot(binary: Path, database: Database) -> Any:
    found = jobs.snapshot(binary, database, QUEUES)
    # The timelines of v057 have no such events.
    for job in found["jobs"].values():
        job["timeline"] = [entry for entry in job["timeline"] if entry["event"] != "retried"]
    return found


def convert(record: Any) -> None:
    """Every failure in the record is that of a live job or its batch, which the migration makes pending."""
    for job in record["jobs"].values():
        workflow = job["workflow"]
        for relative in workflow["parents"] + workflow["dependants"]:
            if relative["state"] == "failed":
                relative["state"] = "pending"
        if batch := workflow["batch"]:
            batch["pending"] += batch["failed"]
            batch["failed"] = 0


def finish(tree: Tree, roles: Roles, record: Any) -> Iterator[str]:
    binary, ids = tree.binary(), jobs.ids(record)
    handles = {name: record["jobs"][id]["workflow"]["handle"] for name, id in ids.items()}
    # The settled registration must not cancel a dependant, because its job will run again.
    roles.worker.awa(binary, "retry", ids["dependant"])
    track(roles.producer, task("late dependant", "read_parent"), after=handles["failed"])

    def results() -> dict[str, str]:
        return {name: roles.producer.value(f"select state from awa.result('{of}')") for name, of in handles.items()}

    with working(tree, roles.maintainer, "workflows", QUEUES) as printed:
        wait_until("the retried jobs have finished", lambda: not live(roles.reader))
        if "follow-up" in ids:
            wait_until("the batch has revived its follow-up", lambda: results()["follow-up"] == "completed")
    yield from effect_changes(printed, EFFECTS + (BATCH_EFFECTS if "member" in ids else []))
    yield from differences(("the results", results(), dict.fromkeys(handles, "completed")))


SCENARIO = Scenario([53, 57, 58, 63], FORMS, None, snapshot, finish, convert)
