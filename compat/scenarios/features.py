"""Unique keys of every mode, an enqueue token, pauses, dead letters and a schedule that code has declared."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import psycopg

from .. import helpers
from ..build import Tree, run
from ..server import Database, Roles, wait_until
from . import jobs
from .jobs import live, task
from .scenario import Form, Scenario
from .workers import crash, differences, effect_changes, running_command

PAUSED = ["paused", "timed"]
QUEUES = ["keys", "turns", "letters", *PAUSED]
# Each of these tasks holds the key of its own name. Those that hold it by time have completed, and were pruned.
WHILE_LIVE = ["done", "started", "in_turn"]
BY_TIME = ["period", "forever"]
TURNS = ["crashed", "successor"]
# The period ends in 2070.
PERIOD_S = 3_155_760_000
ONCE = f"select * from awa.enqueue_once('token', 'keys', 'task', '{json.dumps(task('once')['args'])}')"
SPARE = "select awa.enqueue_job('keys', 'task', %s, key => 'busy', until => 'started')"
DEAD_LETTERS = "select from awa.terminal_jobs where ready_slot in (select slot from awa.dead_letter_ring_slots)"
FORMS = [
    *(
        Form(f"a key that is held until `{until}`", f"select from awa.job_keys where until = '{until}'")
        for until in ("done", "started", "turn", "newest")
    ),
    Form("a key that is held for a period", "select from awa.job_keys where extract(year from free_at) = 2070"),
    Form("a key that is held forever", "select from awa.job_keys where free_at = 'infinity'"),
    Form("a key whose turn is taken", "select from awa.job_keys where turn_receipt is not null"),
    Form("a failure with a key", "select from awa.terminal_jobs where state = 'failed' and unique_key is not null"),
    Form("an enqueue token", "select from awa.job_keys where jobs is not null"),
    Form("a pause without an end", "select from awa.pauses where queue = 'paused' and reason = 'deploy'"),
    Form("a pause with an end", "select from awa.pauses where queue = 'timed' and until = '2999-01-01Z'"),
    Form("a dead-letter queue", "select from awa.dead_letter_queues where completed"),
    Form("a dead letter", f"{DEAD_LETTERS} and state = 'failed'"),
    Form("a retained success", f"{DEAD_LETTERS} and state = 'completed'"),
    Form("a schedule", "select from awa.schedules"),
    Form(
        "a twin key",
        "select from awa.job_keys a join awa.job_keys b on b.key = set_bit(a.key, 0, 1 - get_bit(a.key, 0))",
        [63],
    ),
]


def keyed(name: str, key: str, until: str, queue: str = "keys", action: str = "complete") -> str:
    period = {"period_s": PERIOD_S} if until == "period" else {}
    return json.dumps({**task(name, action, queue), "key": key, "until": until, **period})


def populate(tree: Tree, database: Database) -> None:
    binary = tree.binary()

    def awa(command: str, stdin: str = "") -> None:
        database.awa(binary, *command.split(), stdin=stdin)

    for queue in QUEUES:
        awa(f"declare-queue {queue}")
    run(helpers.tools(tree)["probe"], env=database.env)
    awa("keep-dead-letters letters --completed")
    for until in BY_TIME:
        awa("enqueue", keyed(until, until, until))
    awa("enqueue", keyed("failed", "failed", "done", action="fail"))
    awa("enqueue", json.dumps(task("dead", "fail", "letters")))
    awa("enqueue", json.dumps(task("retained", queue="letters")))
    with running_command(binary, database, QUEUES):
        wait_until("the jobs have finished", lambda: not live(database))
    jobs.prune(binary, database)

    awa("enqueue", keyed("crashed", "turn", "in_turn", "turns"))
    crash(binary, database, "turns")
    awa("enqueue", keyed("successor", "turn", "in_turn", "turns"))
    for until in WHILE_LIVE:
        awa("enqueue", keyed(until, until, until))
    awa("enqueue", keyed("replaced", "replaced", "replaced"))
    # The key is busy, so the second request stores a spare job.
    with psycopg.connect(database.url) as slow, psycopg.connect(database.url) as quick:
        slow.execute(SPARE, [json.dumps(task("slow")["args"])])
        quick.execute(SPARE, [json.dumps(task("spare")["args"])])
    jobs.age_schedules(database)
    database.sql(ONCE)
    # The token must outlast the stored database.
    database.sql("update awa.job_keys set free_at = '2999-01-01Z' where jobs is not null")
    awa("pause paused --reason deploy --by ada")
    awa("pause timed --reason deploy --by ada --until 2999-01-01T00:00:00Z")
    for queue in PAUSED:
        awa("enqueue", json.dumps(task(queue, queue=queue)))


def snapshot(binary: Path, database: Database) -> Any:
    return {**jobs.snapshot(binary, database, QUEUES), "schedules": database.awa(binary, "schedules")}


def finish(tree: Tree, roles: Roles, record: Any) -> Iterator[str]:
    binary, ids = tree.binary(), jobs.ids(record)

    def enqueue(name: str, until: str) -> None:
        roles.producer.awa(binary, "enqueue", stdin=keyed(name, until, until))

    # The stored keys and the token are held, so only `replacement` is a new job.
    for until in [*WHILE_LIVE, *BY_TIME]:
        enqueue(f"duplicate {until}", until)
    enqueue("replacement", "replaced")
    (repeated,) = roles.producer.sql(ONCE)
    # No leader runs yet, so the failures are still stored, however old the database is.
    for name in ("failed", "dead"):
        roles.worker.awa(binary, "retry", ids[name], "--args", json.dumps(task(name)["args"]))
    roles.producer.awa(binary, "enqueue", stdin=keyed("duplicate failed", "failed", "done"))

    with running_command(binary, roles.maintainer, QUEUES) as ran:
        wait_until("only paused jobs are left", lambda: live(roles.reader).keys() <= set(PAUSED))
        held = live(roles.reader)
        for queue in PAUSED:
            roles.worker.awa(binary, "resume", queue)
        for until in [*WHILE_LIVE, *BY_TIME]:
            enqueue(f"later {until}", until)
        wait_until("all jobs have finished", lambda: not live(roles.reader))

    stored = [*WHILE_LIVE, *TURNS, *PAUSED, "once", "failed", "dead", *(ids.keys() & {"slow", "spare"})]
    added = ["replacement", *(f"later {until}" for until in WHILE_LIVE)]
    yield from effect_changes([args["name"] for _, args in ran], stored + added, TURNS)
    yield from differences(
        ("the paused queues' jobs", held, dict.fromkeys(PAUSED, "available")),
        ("the token's job", str(repeated["job_id"]), ids["once"]),
        ("the dead-letter queues", roles.reader.sql("select queue from awa.dead_letter_queues"), [{"queue": "letters"}]),
    )


SCENARIO = Scenario([44, 53, 57, 58, 63], FORMS, populate, snapshot, finish)
