"""What repairs leave: an interrupted downstream retry, a restored job, the body of a pruned dependant, and a rerun."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from .. import helpers
from ..build import Tree, run
from ..server import Database, Roles, wait_until
from . import jobs
from .jobs import job_id, live, task, track
from .scenario import Form, Scenario
from .workers import differences, effect_changes, working

QUEUES = ["flows", "roots"]
# The retry of this selection was interrupted after its root and two of these dependants.
TERMS = "queue:roots"
DEPENDANTS = [f"dependant {n}" for n in range(4)]
RERUN = ["--token", "token", "--yes", "--arg", "name=rerun", "--queue", "flows", "--until", "2999-01-01"]
FORMS = [
    Form("an unfinished downstream retry", "select from awa.open_retries"),
    Form("a dependant that the retry has not reached", "select from awa.terminal_jobs where state = 'cancelled'"),
    Form("a count of restored jobs", "select from awa.queue_restored_counts where cancelled = 1"),
    Form(
        "the body of a pruned dependant",
        "select from awa.promises where outcome = 'cancelled' and body is not null and awa.job_state(job_id) is null",
    ),
    Form(
        "the kept body of a failure that is still in the history",
        "select from awa.promises where kept_body is not null and awa.job_state(job_id) = 'failed'",
        is_converted=True,
    ),
    Form("a rerun", "select from awa.live_jobs where payload ? 'rerun_of'"),
    Form("the token of a rerun", "select from awa.job_keys where until = 'time'"),
]
EFFECTS = [f"{name}: attempt 1" for name in ("parent", "kept", "rerun", *DEPENDANTS)]


def populate(tree: Tree, database: Database) -> None:
    binary = tree.binary()

    def work() -> None:
        with working(tree, database, "workflows", QUEUES):
            wait_until("the jobs have ended", lambda: not live(database))

    for queue in QUEUES:
        database.awa(binary, "declare-queue", queue)
    parent = track(database, task("parent", "fail"))
    for name in ("discarded", "kept"):
        track(database, task(name), after=parent)
    discarded = job_id(database, "discarded")
    work()
    jobs.prune(binary, database)
    database.awa(binary, "discard", discarded)

    root = track(database, task("root", "fail", "roots"))
    for name in DEPENDANTS:
        track(database, task(name), after=root)
    database.awa(binary, "enqueue", stdin=json.dumps(task("rerun")))
    work()
    database.awa(binary, "rerun", *RERUN)
    run(helpers.workers(tree)["repairs"], TERMS, "interrupt", env=database.env)
    # The record of the retry and the token must outlast the stored database.
    database.sql("update awa.open_retries set opened_at = '2999-01-01Z'; update awa.job_keys set free_at = '2999-01-01Z'")


def restored(database: Database) -> Any:
    return database.value("select cancelled from awa.restored_counts('flows')")


def snapshot(binary: Path, database: Database) -> Any:
    return {**jobs.snapshot(binary, database, QUEUES), "restored": restored(database)}


def finish(tree: Tree, roles: Roles, record: Any) -> Iterator[str]:
    binary, operator, ids = tree.binary(), roles.worker, jobs.ids(record)
    # No leader runs yet, so the finished jobs are still stored, however old the database is.
    run(helpers.workers(tree)["repairs"], TERMS, env=operator.env)
    operator.awa(binary, "retry", ids["parent"], "--args", json.dumps(task("parent")["args"]))
    operator.awa(binary, "retry", ids["parent"], "--downstream")
    # The token prevents a second copy.
    operator.awa(binary, "rerun", *RERUN)
    # The root would fail again, so a command completes it.
    operator.awa(binary, "work", "roots", "--drain", "--exec", "true")
    with working(tree, roles.maintainer, "workflows", ["flows"]) as printed:
        wait_until("all jobs have finished", lambda: not live(roles.reader))
    yield from effect_changes(printed, EFFECTS)
    yield from differences(("the count of restored cancellations", restored(roles.reader), 2))


SCENARIO = Scenario([63], FORMS, populate, snapshot, finish)
