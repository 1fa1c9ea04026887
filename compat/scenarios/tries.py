"""A step between two tries, fan-outs of steps and children, and a signal that was sent early and read.

It also has a child that was given up, a failed child that has met a prune, and errors of named steps.
"""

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
FORMS = [
    Form("a marker of a read signal", r"select from awa.promises where name like E'%\x1fread%'"),
    Form(
        "a pruned failure whose kept body is its only copy",
        "select from awa.promises where outcome = 'failed' and kept_body is not null and awa.job_state(job_id) is null",
        [58],
    ),
    Form("the detail of a step's failure", r"select from awa.promises where name like E'%\tdetail %'", [63]),
    Form("a report of failed tries", "select from awa.time_reports where cardinality(try_errors) > 0", [63]),
]


def populate(tree: Tree, database: Database) -> None:
    def awa(command: str, documents: Any = None) -> Any:
        return database.awa(tree.binary(), *command.split(), stdin=json.dumps(documents))

    def work_until(expected: dict[str, str]) -> None:
        with working(tree, database, "tries", QUEUES):
            wait_until("every job is blocked", lambda: live(database) == expected)

    awa("declare-queue flows")
    awa("track", task("needy", "need_child"))
    work_until({"needy": "waiting_external"})
    jobs.prune(tree.binary(), database, failed_retention_s=0)
    for address in ("needy", "fan"):
        awa(f"signal --address {address} 5")
    actions = {"backoff": "back_off", "fan": "fan_out", "given-up": "give_up_child", "mailing": "fail_in_map"}
    awa("track", [task(name, action) for name, action in actions.items()])
    with working(tree, database, "tries", QUEUES):
        wait_until("the child is given up", lambda: database.sql("select 1 from awa.promises where address = 'given-up'"))
    work_until({**dict.fromkeys(["fan", "fan/a", "fan/b", "given-up"], "waiting_external"), "backoff": "scheduled"})


def finish(tree: Tree, roles: Roles, record: Any) -> Iterator[str]:
    binary, operator = tree.binary(), roles.worker
    ids = jobs.ids(record)
    # No leader runs yet, so the failures are still stored, however old the database is.
    operator.awa(binary, "retry", ids["needy"], "--downstream")
    operator.awa(binary, "retry", ids["mailing"], "--forget-failure", "mail/0")
    operator.awa(binary, "reschedule", ids["backoff"])
    for address in ("fan/a", "fan/b", "given-up"):
        operator.awa(binary, "signal", "--address", address, "7")
    with working(tree, roles.maintainer, "tries", QUEUES) as printed:
        wait_until("all jobs have finished", lambda: not live(operator))
    yield from effect_changes(printed, EFFECTS)


SCENARIO = Scenario([58, 63], FORMS, populate, partial(jobs.snapshot, queues=QUEUES), finish)
