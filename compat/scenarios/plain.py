"""Plain jobs in every state, pruned counts, and a failure that a prune has carried."""

import json
from collections.abc import Iterator
from functools import partial
from typing import Any

from ..build import Failed, Tree
from ..server import Database, Roles, wait_until
from .jobs import listed, prune, snapshot
from .scenario import Form, Scenario
from .workers import crash, running_command

QUEUES = ["mail", "crash"]
# workflows.py covers `waiting_external`.
STATES = {"available", "scheduled", "running", "retryable", "completed", "failed", "cancelled"}
FORMS = [
    Form("a rollup", "select from awa.queue_terminal_rollups"),
    Form("a count of truncations that advances in large steps", "select from awa.truncations where count >= 1299709", [63]),
]


def populate(tree: Tree, database: Database) -> None:
    binary = tree.binary()

    def enqueue(kind: str, queue: str = "mail", **fields: Any) -> None:
        args = {"to": "zoë@example.org", "order": 2**63 + 1, "items": [None, 1.5]}
        job = {"kind": kind, "queue": queue, "args": args, "metadata": {"tenant": 7}, "tags": ["a", "b"], **fields}
        database.awa(binary, "enqueue", stdin=json.dumps(job))

    def work() -> None:
        database.awa(binary, "work", "mail", "--drain", "--exec", 'test "$AWA_KIND" = ok || { echo boom >&2; exit 75; }')

    for queue in QUEUES:
        database.awa(binary, "declare-queue", queue, "--shards", "2")
    # The prune turns the completed job into a count, and carries the failed job to another slot.
    enqueue("ok")
    enqueue("carried", max_attempts=1)
    work()
    prune(binary, database)

    enqueue("ok", priority=1, shard=1)
    enqueue("failed", max_attempts=1)
    enqueue("retryable")
    work()
    # Lengthen the backoff, or the last worker below could make the job available again.
    database.sql("update awa.deferred_jobs set run_at = '2999-01-01Z' where kind = 'retryable'")
    enqueue("scheduled", run_at="2999-01-01T00:00:00Z")
    enqueue("cancelled")
    (job,) = (job for job in listed(binary, database, "available") if job["kind"] == "cancelled")
    database.awa(binary, "cancel", str(job["job"]))
    enqueue("available", priority=4, shard=1)
    enqueue("available")
    enqueue("running", queue="crash")
    crash(binary, database, "crash")


def finish(tree: Tree, roles: Roles, record: Any) -> Iterator[str]:
    """Run every job that has not completed."""
    if missing := STATES - {job["state"] for job in record["jobs"].values()}:
        raise Failed(f"the database has no job in these states: {missing}")
    binary = tree.binary()
    for id, job in record["jobs"].items():
        if job["state"] in ("failed", "cancelled"):
            roles.worker.awa(binary, "retry", id)
        elif job["state"] in ("scheduled", "retryable"):
            roles.worker.awa(binary, "reschedule", id)
    with running_command(binary, roles.maintainer, QUEUES) as ran:
        wait_until("all jobs have finished", lambda: roles.reader.value("select not exists (select from awa.live_jobs)"))
    for id, job in record["jobs"].items():
        if (got := [args for of, args in ran if of == id]) != ([] if job["state"] == "completed" else [job["args"]]):
            yield f"job {id}, which was {job['state']}, ran with these args: {got}"


SCENARIO = Scenario([33, 44, 53, 57, 58, 63], FORMS, populate, partial(snapshot, queues=QUEUES), finish)
