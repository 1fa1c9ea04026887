"""Checks that `Failed` means that no effect is in doubt, beside the workers of the release."""

from collections.abc import Iterator

from .build import Tree
from .scenarios import doubt
from .scenarios.jobs import job_id
from .scenarios.workers import working
from .server import Database


def check_children(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    """Let the release run children on today's schema, and let the parents of both releases judge them."""
    database = server.install(old.binary())
    for queue in doubt.QUEUES:
        database.awa(old.binary(), "declare-queue", queue)
    with working(old, database, "doubt", ["flows"]):
        verdicts = doubt.run_children(old, database, "before")
        database.awa(new.binary(), "migrate")
        verdicts |= doubt.run_children(old, database, "after")
    for tree in (new, old):
        copy = database.copy()
        copy.awa(new.binary(), "accept-copy")
        yield from (f"run by {tree.name}: {problem}" for problem in doubt.judge(tree, copy, verdicts))


def check_steps(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    """Let the release resume jobs with today's tries, and a job with a doubt marker."""
    database = server.install(new.binary())
    database.awa(new.binary(), "declare-queue", "flows")
    doubt.start_steps(database)
    marked = job_id(database, "marked")
    with working(new, database, "doubt", ["flows"]):
        doubt.wait_until_suspended(database)
    if not database.sql(f"{doubt.DOUBT_MARKER} and job_id = {marked}"):
        yield "the step that panicked has no doubt marker"
    for row in database.sql("select job_id from awa.promises where name = ''"):
        database.awa(old.binary(), "show", str(row["job_id"]))
    doubt.retry_marked(new, database, marked)
    yield from (f"resumed by {old.name}: {problem}" for problem in doubt.judge(old, database, doubt.STEPS))


def check(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    yield from check_children(old, new, server)
    yield from check_steps(old, new, server)
