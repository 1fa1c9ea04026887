"""Failed children that their parents have abandoned, and the `handled` markers that show it."""

import json
from collections.abc import Iterator
from functools import partial
from typing import Any

from ..build import Tree
from ..server import Database, Roles, wait_until
from . import jobs
from .jobs import live, task
from .scenario import Form, Scenario
from .workers import effect_changes, working

QUEUES = ["flows"]
# Each parent is named after its action.
PARENTS = ["race", "catch", "ignore"]
CHILDREN = [f"{parent}/child" for parent in PARENTS]
RACE_MARKER = r"select from awa.promises where name = E'decision\thandled'"
CATCH_MARKER = r"select from awa.promises where name = E'child result\thandled'"
FORMS = [
    Form("a race's marker without a value", f"{RACE_MARKER} and value is null", [57, 58]),
    Form("a caught failure's marker without a value", f"{CATCH_MARKER} and value is null", [57, 58]),
    Form("a race's marker that lists the dropped wait", f"{RACE_MARKER} and value ? 'child result'", [63]),
    Form("a caught failure's marker with a value", f"{CATCH_MARKER} and value is not null", [63]),
]
# A retry by filter runs only the child that was never awaited. No step runs again.
EFFECTS = ["ignore/child: ship", "race: withdrawn", "catch: refunded", "ignore: ignored"]


def signal(database: Database, addresses: list[str]) -> None:
    database.sql(";".join(f"select awa.signal_at('{address}', '7')" for address in addresses))


def populate(tree: Tree, database: Database) -> None:
    def wait_for_signals(count: int, suspended: list[str]) -> None:
        finishing = "select count(*) from awa.promises where address like '%/finish'"
        expected = dict.fromkeys(suspended, "waiting_external")
        wait_until(f"{suspended} are suspended", lambda: database.value(finishing) == count and live(database) == expected)

    database.awa(tree.binary(), "declare-queue", "flows")
    database.awa(tree.binary(), "track", stdin=json.dumps([task(name, name) for name in PARENTS]))
    with working(tree, database, "abandoned", QUEUES):
        wait_for_signals(1, PARENTS + CHILDREN)
        signal(database, ["race/withdraw"])
        wait_for_signals(2, PARENTS + CHILDREN)
        signal(database, [f"{child}/ship" for child in CHILDREN])
        wait_for_signals(3, PARENTS)


def finish(tree: Tree, roles: Roles, record: Any) -> Iterator[str]:
    # No leader runs yet, so the failures are still stored, however old the database is.
    roles.worker.awa(tree.binary(), "retry", "--queue", "flows")
    signal(roles.worker, [f"{parent}/finish" for parent in PARENTS])
    with working(tree, roles.maintainer, "abandoned", QUEUES) as printed:
        wait_until("all jobs have finished", lambda: not live(roles.reader))
    yield from effect_changes(printed, EFFECTS)


SCENARIO = Scenario([57, 58, 63], FORMS, populate, partial(jobs.snapshot, queues=QUEUES), finish)
