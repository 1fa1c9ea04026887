"""Migrates a stored database with what v057 added, and runs its jobs to their end.

It has children, addresses, concurrent waits, a step's stored failure, a log, a strict batch, limits by nested arguments,
fairness by running jobs, a completed retention and the switch for notifications.
"""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from . import upgrades, workflows
from .build import Tree
from .server import Database, wait_until
from .workflows import live, task

QUEUES = ["flows", "nested"]
PARENTS = ["parent", "cancelled"]
SUSPENDED = [*(parent + child for parent in PARENTS for child in ("", "/attached", "/detached")), "compensated", "racing"]
ADDRESSES = ["parent/attached/paid", "parent/detached/paid", "cancelled/detached/paid", "compensated/paid", "racing/second"]
ORDERED = ["first: done", "second: done"]
# What children.rs prints after the upgrade. No step may run again, and a cancellation stops only the attached child.
EFFECTS = [
    *ORDERED,
    "parent: paid 7",
    "parent/attached: paid 7",
    "parent/detached: paid 7",
    "cancelled/detached: paid 7",
    "compensated: paid 7",
    "racing: second 7",
    "early: paid 5",
    "member: done",
    "follow-up: done",
]


def populate(tree: Tree, database: Database) -> None:
    def awa(command: str, *arguments: str, jobs: Any = None) -> None:
        database.awa(tree.binary(), *command.split(), *arguments, stdin=json.dumps(jobs))

    awa("migrate")
    for queue in QUEUES:
        awa(f"declare-queue {queue}")
    awa("retention --failed-retention-s 30d --dead-letter-retention-s 60d --completed-retention-s 7d")
    awa("track", jobs=[*(task(name, "spawn") for name in PARENTS), task("compensated", "compensate"), task("racing", "race")])
    awa("batch create --on-success", json.dumps(task("follow-up")), jobs=task("member", "fail_after_step"))
    awa("limit set nested --running 4 --group-by-path key.tenant --fair-by running --order-by-path key.order")
    awa("limit pause nested acme")
    # Without their ordering key, these jobs would run in the opposite order.
    for name, priority in [("first", 4), ("second", 1)]:
        awa("enqueue", jobs=task(name, queue="nested", key={"tenant": "acme", "order": 1}, priority=priority))
    expected = {**dict.fromkeys(SUSPENDED, "waiting_external"), "first": "available", "second": "available"}
    with workflows.working(tree, database, "children", QUEUES):
        wait_until("every job is blocked", lambda: live(database) == expected)

    awa("signal --address early/paid 5")
    # The value must outlast the stored database.
    database.sql("update awa.promises set check_at = '2999-01-01Z' where address = 'early/paid'")
    database.sql("select awa.set_notifications(false)")


def snapshot(binary: Path, database: Database) -> Any:
    return {
        **upgrades.snapshot(binary, database, QUEUES),
        "limits": database.awa(binary, "limit", "show", "nested"),
        "retention": database.awa(binary, "retention"),
        "workflows": database.awa(binary, "workflows"),
        "tree": database.awa(binary, "tree", workflows.job_id(database, "parent")),
        "notifications": database.value("select enabled from awa.notification_settings"),
    }


def finish(tree: Tree, roles: dict[str, Database], before: Any) -> Iterator[str]:
    binary, operator = tree.binary(), roles["worker"]
    ids = {job["args"]["name"]: id for id, job in before["jobs"].items()}
    # No leader runs yet, so the failure is still stored, however old the database is.
    operator.awa(binary, "retry", ids["member"], "--args", json.dumps(task("member")["args"]))
    operator.awa(binary, "retry", ids["member"], "--downstream")
    operator.awa(binary, "cancel", ids["cancelled"])
    operator.awa(binary, "enqueue", stdin=json.dumps(task("early", "await_address")))
    operator.awa(binary, "limit", "resume", "nested", "acme")
    with workflows.working(tree, roles["maintainer"], "children", QUEUES) as printed:
        wait_until("the attached child is cancelled", lambda: "cancelled/attached" not in live(operator))
        for address in ADDRESSES:
            operator.awa(binary, "signal", "--address", address, "7")
        wait_until("all jobs have finished", lambda: not live(operator))
    yield from workflows.effect_changes(printed, EFFECTS, ORDERED)


def run_leg(database: Database, leg: int) -> None:
    """Let the relay continue, and wait until it is suspended again."""
    if leg > 0:
        database.sql(f"select awa.signal_at('relay/go{leg - 1}', '7')")
    has_signal = f"select count(*) from awa.promises where address = 'relay/go{leg}'"
    wait_until(f"leg {leg} has run", lambda: database.value(has_signal) and live(database) == {"relay": "waiting_external"})


def hand_over(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    """Pass one workflow back and forth between the two releases, and finish it while both are running."""
    database, printed = server.install(new.binary()), []
    database.awa(new.binary(), "declare-queue", "flows")
    database.awa(new.binary(), "track", stdin=json.dumps(task("relay", "relay")))
    for leg, tree in enumerate([old, new, old]):
        with workflows.working(tree, database, "children", ["flows"]) as lines:
            run_leg(database, leg)
        printed += lines
    with (
        workflows.working(old, database, "children", ["flows"]) as by_old,
        workflows.working(new, database, "children", ["flows"]) as by_new,
    ):
        wait_until("both workers have started", lambda: database.value("select count(*) from awa.workers") >= 2)
        run_leg(database, 3)
        database.awa(new.binary(), "signal", "--address", "relay/go3", "7")
        wait_until("the relay has finished", lambda: not live(database))
    legs = [line for leg in range(4) for line in (f"relay: fail{leg}", f"relay: undo{leg}", f"relay/child{leg}: done")]
    yield from workflows.effect_changes(printed + by_old + by_new, [*legs, "relay: done"], [])


def check(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    yield from workflows.upgrade_stored(f"{old.name}-children", old, new, server, snapshot, finish)
    yield from hand_over(old, new, server)
