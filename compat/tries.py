"""Migrates a stored database with what v058 added, and runs its jobs to their end.

It has a step between two tries, fan-outs of steps and children, a signal that was sent early and read, a child that was given up, the
body of a pruned child, and errors with the names of steps in their text.
"""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from . import upgrades, workflows
from .build import Tree
from .server import Database, wait_until
from .workflows import live, task

QUEUES = ["flows"]
# What tries.rs prints after the upgrade. The only steps that run are the second try, and the step whose failure is forgotten.
EFFECTS = [
    "backoff: ship",
    "backoff: 0",
    "fan/a: 7",
    "fan/b: 7",
    "fan: 49",
    "given-up: 7",
    "needy/child: failed",
    "mailing: mail",
    "mailing: failed",
]


def populate(tree: Tree, database: Database) -> None:
    def awa(command: str, jobs: Any = None) -> Any:
        return database.awa(tree.binary(), *command.split(), stdin=json.dumps(jobs))

    def work_until(expected: dict[str, str]) -> None:
        with workflows.working(tree, database, "tries", QUEUES):
            wait_until("every job is blocked", lambda: live(database) == expected)

    awa("migrate")
    awa("declare-queue flows")
    awa("track", task("needy", "need_child"))
    work_until({"needy": "waiting_external"})
    upgrades.prune(tree.binary(), database, "--failed-retention-s=0")
    for address in ("needy", "fan"):
        awa(f"signal --address {address} 5")
    actions = {"backoff": "back_off", "fan": "fan_out", "given-up": "give_up_child", "mailing": "fail_in_map"}
    awa("track", [task(name, action) for name, action in actions.items()])
    with workflows.working(tree, database, "tries", QUEUES):
        wait_until("the child is given up", lambda: database.sql("select 1 from awa.promises where address = 'given-up'"))
    work_until({**dict.fromkeys(["fan", "fan/a", "fan/b", "given-up"], "waiting_external"), "backoff": "scheduled"})


def snapshot(binary: Path, database: Database) -> Any:
    return upgrades.snapshot(binary, database, QUEUES)


def finish(tree: Tree, roles: dict[str, Database], before: Any) -> Iterator[str]:
    binary, operator = tree.binary(), roles["worker"]
    ids = {job["args"]["name"]: id for id, job in before["jobs"].items()}
    # No leader runs yet, so the failures are still stored, however old the database is.
    operator.awa(binary, "retry", ids["needy"], "--downstream")
    operator.awa(binary, "retry", ids["mailing"], "--forget-failure", "mail/0")
    operator.awa(binary, "reschedule", ids["backoff"])
    for address in ("fan/a", "fan/b", "given-up"):
        operator.awa(binary, "signal", "--address", address, "7")
    with workflows.working(tree, roles["maintainer"], "tries", QUEUES) as printed:
        wait_until("all jobs have finished", lambda: not live(operator))
    yield from workflows.effect_changes(printed, EFFECTS, [])


def check(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    return workflows.upgrade_stored(f"{old.name}-tries", old, new, server, snapshot, finish)
