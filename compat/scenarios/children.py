"""Children, addresses, concurrent waits, a step's stored failure, a log and a strict batch.

It also has limits by nested arguments, fairness by running jobs, a completed retention and the switch for notifications.
"""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from ..build import Tree
from ..server import Database, Roles, wait_until
from . import jobs
from .jobs import job_id, live, task
from .scenario import Form, Scenario
from .workers import effect_changes, working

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
FORMS = [
    Form("a child", "select from awa.needs where child is not null"),
    Form("a strict batch", "select from awa.promises where is_strict"),
    Form("a signal that was sent early", "select from awa.promises where address = 'early/paid'"),
    Form("a completed retention in `retentions`", "select from awa.retentions where jobs = 'completed'", [57]),
    Form("a completed retention in its own table", "select from awa.completed_retention", [58, 63]),
]


def populate(tree: Tree, database: Database) -> None:
    def awa(command: str, *arguments: str, documents: Any = None) -> None:
        database.awa(tree.binary(), *command.split(), *arguments, stdin=json.dumps(documents))

    for queue in QUEUES:
        awa(f"declare-queue {queue}")
    awa("retention --failed-retention-s 30d --dead-letter-retention-s 60d --completed-retention-s 7d")
    awa("track", documents=[*(task(name, "spawn") for name in PARENTS), task("compensated", "compensate"), task("racing", "race")])
    awa("batch create --on-success", json.dumps(task("follow-up")), documents=task("member", "fail_after_step"))
    awa("limit set nested --running 4 --group-by-path key.tenant --fair-by running --order-by-path key.order")
    awa("limit pause nested acme")
    # Without their ordering key, these jobs would run in the opposite order.
    for name, priority in [("first", 4), ("second", 1)]:
        awa("enqueue", documents=task(name, queue="nested", key={"tenant": "acme", "order": 1}, priority=priority))
    expected = {**dict.fromkeys(SUSPENDED, "waiting_external"), "first": "available", "second": "available"}
    with working(tree, database, "children", QUEUES):
        wait_until("every job is blocked", lambda: live(database) == expected)

    awa("signal --address early/paid 5")
    # The value must outlast the stored database.
    database.sql("update awa.promises set check_at = '2999-01-01Z' where address = 'early/paid'")
    database.sql("select awa.set_notifications(false)")


def snapshot(binary: Path, database: Database) -> Any:
    return {
        **jobs.snapshot(binary, database, QUEUES),
        "limits": database.awa(binary, "limit", "show", "nested"),
        "retention": database.awa(binary, "retention"),
        "workflows": database.awa(binary, "workflows"),
        "tree": database.awa(binary, "tree", job_id(database, "parent")),
        "notifications": database.value("select enabled from awa.notification_settings"),
    }


def finish(tree: Tree, roles: Roles, record: Any) -> Iterator[str]:
    binary, operator = tree.binary(), roles.worker
    ids = jobs.ids(record)
    # No leader runs yet, so the failure is still stored, however old the database is.
    operator.awa(binary, "retry", ids["member"], "--args", json.dumps(task("member")["args"]))
    operator.awa(binary, "retry", ids["member"], "--downstream")
    operator.awa(binary, "cancel", ids["cancelled"])
    operator.awa(binary, "enqueue", stdin=json.dumps(task("early", "await_address")))
    operator.awa(binary, "limit", "resume", "nested", "acme")
    with working(tree, roles.maintainer, "children", QUEUES) as printed:
        wait_until("the attached child is cancelled", lambda: "cancelled/attached" not in live(operator))
        for address in ADDRESSES:
            operator.awa(binary, "signal", "--address", address, "7")
        wait_until("all jobs have finished", lambda: not live(operator))
    yield from effect_changes(printed, EFFECTS, ORDERED)


SCENARIO = Scenario([57, 58, 63], FORMS, populate, snapshot, finish)
