"""Checks that a release neither fires a schedule without its key or hook, nor removes them."""

import json
from collections.abc import Iterator

from .build import V053, Tree, attempt
from .server import Database, background, wait_until
from .settings import findings

CRON = ["--cron", "0 0 29 2 *"]
PLAIN = ["--job", '{"kind": "report"}']
KEYED = ["--job", '{"kind": "report", "key": "a", "until": "in_turn"}']
WITH_OPTIONS = {"hook": [*PLAIN, "--on-failure", '{"kind": "alert"}'], "key": KEYED, "key-and-skip": [*KEYED, "--skip-overlap"]}


def check(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    database = server.install(old.binary(), new.binary())
    for name, flags in {**WITH_OPTIONS, "plain": PLAIN}.items():
        database.awa(new.binary(), "schedule", "set", name, *CRON, *flags)
    for name in WITH_OPTIONS:
        database.awa(old.binary(), "schedule", "pause", name, "--by", "operator")
        database.awa(old.binary(), "schedule", "resume", name)
        result = attempt(old.binary(), "schedule", "run", name, env=database.env)
        if "needs_a_newer_release" not in result.stderr:
            yield f"running the schedule {name} exited with {result.returncode}: {result.stderr}"

    # In v044, the command neither sets schedules nor fires them when they are due.
    if old.is_since(V053):
        for name in ("hook", "key"):
            database.awa(old.binary(), "schedule", "set", name, *CRON, *PLAIN)
        database.sql("update awa.schedules set next_at = now()")
        with background(old.binary(), "--quiet", "work", "default", "--exec", "true", env=database.env):
            wait_until("the worker has tried every schedule", lambda: database.sql("select 1 from awa.workers where fires_schedules"))
            wait_until("the plain job has run", lambda: database.value("select completed from awa.counts('default')"))
            if "too old" not in json.dumps(findings(new.binary(), database)):
                yield "the doctor does not report that the worker is too old"
        if database.value("select count(*) from awa.schedules where last_job_id is null and next_at < now()") != len(WITH_OPTIONS):
            yield "the worker has fired or skipped a schedule with options"

    for name in ("hook", "key"):
        database.awa(new.binary(), "schedule", "run", name)
    if database.value("select count(*) from awa.failure_hooks") != 1:
        yield "the hook was lost"
    if database.value("select count(*) from awa.ready_entries where unique_key is not null and payload ? 'turn'") != 1:
        yield "the key or its mode was lost"
