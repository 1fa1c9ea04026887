"""Migrates databases of earlier releases, and uses their roles on today's schema."""

import gzip
import json
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from . import helpers
from .build import HERE, RELEASES, V053, Failed, Tree, attempt, run
from .compare import json_changes
from .server import Database, background, wait_until

FIXTURES = HERE / "databases"
# These releases are not built. Their databases are checked with the oldest release that is.
STORED_ONLY = ["3714838"]
CATALOG = HERE.parent / "awa/tests/it/schema/catalog.sql"
# The states that every release can produce. workflows.py covers `waiting_external`.
STATES = {"available", "scheduled", "running", "retryable", "completed", "failed", "cancelled"}
QUEUES = ["mail", "crash"]


def populate(binary: Path, database: Database) -> None:
    """Leave jobs in every state, using only commands that all releases have."""

    def enqueue(kind: str, queue: str = "mail", **fields: Any) -> None:
        args = {"to": "zoë@example.org", "order": 2**63 + 1, "items": [None, 1.5]}
        job = {"kind": kind, "queue": queue, "args": args, "metadata": {"tenant": 7}, "tags": ["a", "b"], **fields}
        database.awa(binary, "enqueue", stdin=json.dumps(job))

    def work() -> None:
        database.awa(binary, "work", "mail", "--drain", "--exec", 'test "$AWA_KIND" = ok || { echo boom >&2; exit 75; }')

    database.awa(binary, "migrate")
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
    # The command kills its own worker, which leaves the job running.
    enqueue("running", queue="crash")
    attempt(binary, "work", "crash", "--deadline-s", "5", "--exec", "kill -9 $PPID", env=database.env)


def prune(binary: Path, database: Database, *flags: str) -> None:
    """Seal the open slot, and prune it and all older slots."""
    sealed = database.awa(binary, "rotate")["sealed_slot"]
    while database.awa(binary, "prune", *flags)["pruned_slot"] != sealed:
        pass


def listed(binary: Path, database: Database, state: str) -> list[Any]:
    return list(database.awa(binary, "list", "--state", state))


def snapshot(binary: Path, database: Database, queues: Sequence[str] = QUEUES) -> Any:
    """Return every job as `awa show` reports it, and the queues' counts."""
    ids = sorted(str(job["job"]) for state in [*STATES, "waiting_external"] for job in listed(binary, database, state))
    return {
        "jobs": {id: database.awa(binary, "show", id) for id in ids},
        "counts": {queue: database.awa(binary, "counts", queue) for queue in queues},
    }


def upgrade(binary: Path, database: Database, before: Any) -> Iterator[str]:
    """Migrate, compare each job with the snapshot, and then run every job that has not completed."""
    if missing := STATES - {job["state"] for job in before["jobs"].values()}:
        raise Failed(f"the database has no job in these states: {missing}")
    database.awa(binary, "migrate")
    after = snapshot(binary, database)
    yield from json_changes(before, after, exact=True)
    yield from (f"job {id} appeared" for id in after["jobs"].keys() - before["jobs"].keys())

    database.awa(binary, "accept-copy")
    for id, job in before["jobs"].items():
        if job["state"] in ("failed", "cancelled"):
            database.awa(binary, "retry", id)
        elif job["state"] in ("scheduled", "retryable"):
            database.awa(binary, "reschedule", id)
    runs = binary.with_name(f"{database.name}.runs")
    runs.write_text("")
    command = 'echo "$AWA_JOB_ID $(cat)" >> "$RUNS"'
    with background(binary, "--quiet", "work", *QUEUES, "--exec", command, env={**database.env, "RUNS": str(runs)}):
        wait_until("all jobs have finished", lambda: database.value("select not exists (select from awa.live_jobs)"))
    ran = [(id, json.loads(args)) for id, args in (line.split(maxsplit=1) for line in runs.read_text().splitlines())]
    for id, job in before["jobs"].items():
        if (got := [args for of, args in ran if of == id]) != ([] if job["state"] == "completed" else [job["args"]]):
            yield f"job {id}, which was {job['state']}, ran with these args: {got}"


def upgrade_features(old: Tree, new: Tree, database: Database) -> Iterator[str]:
    """Migrate what the first release lacks: a schedule, a dead letter, a pause, a unique key and an idempotency token."""
    run(helpers.programs(old)["probe"], env=database.env)
    database.awa(old.binary(), "keep-dead-letters", "default")
    dead = database.value("select awa.enqueue('default', 'dead')")
    database.awa(old.binary(), "work", "default", "--drain", "--exec", "exit 198")
    database.awa(old.binary(), "pause", "default", "--reason", "deploy", "--by", "ada")
    keyed = '{"kind": "keyed", "key": "k", "until": "forever"}'
    once = "select * from awa.enqueue_once('token', 'default', 'once')"
    database.awa(old.binary(), "enqueue", stdin=keyed)
    database.sql(once)

    def observe(binary: Path) -> Any:
        reads = {command: database.awa(binary, *command.split()) for command in ("schedules", "counts default", f"show {dead}")}
        return {**reads, "key": database.awa(binary, "enqueue", stdin=keyed), "token": database.sql(once)}

    before = observe(old.binary())
    database.awa(new.binary(), "migrate")
    yield from json_changes(before, observe(new.binary()), exact=True)


def upgrade_by_script(binary: Path, original: Database) -> Iterator[str]:
    """Upgrade two copies of a release's database, with `migrate` and with its script, and compare their catalogs."""
    version = original.value("select max(version) from awa.schema_migrations")
    migrated, scripted = original.copy(), original.copy()
    migrated.awa(binary, "migrate")
    scripted.sql(run(binary, "migrate", "--sql", "--from", str(version)))
    # A function with these privileges is the same as one with the default, and is restored that way.
    default = f" {{=X/{original.user},{original.user}=X/{original.user}}}"
    catalogs = (each.sql(CATALOG.read_text()) for each in (migrated, scripted))
    expected, found = ({row["line"].replace(default, "") for row in rows} for rows in catalogs)
    yield from (f"the script from v{version:03} differs from `migrate` in: {line}" for line in sorted(expected ^ found))


def restore(fixture: str, database: Database) -> Any:
    """Load a stored database, and return its snapshot."""
    database.sql(gzip.decompress((FIXTURES / f"{fixture}.sql.gz").read_bytes()).decode())
    return json.loads((FIXTURES / f"{fixture}.json").read_text())


def check_data(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    for fixture in [*STORED_ONLY, old.name] if old.name == RELEASES[0] else [old.name]:
        database = server.create()
        before = restore(fixture, database)
        if fixture == old.name:
            database.awa(old.binary(), "accept-copy")
        yield from upgrade_by_script(new.binary(), database)
        yield from (f"stored database {fixture}: {change}" for change in upgrade(new.binary(), database, before))
    database = server.install(old.binary())
    populate(old.binary(), database)
    yield from upgrade_by_script(new.binary(), database)
    yield from (f"live database: {change}" for change in upgrade(new.binary(), database, snapshot(old.binary(), database)))
    yield from (f"live database: {change}" for change in upgrade_features(old, new, server.install(old.binary())))


def check_roles(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    # The grants of 618e84e rely on the privileges of `PUBLIC`.
    owner = server.install(old.binary(), restricted=old.is_since(V053))
    yield from check_old_roles(old.binary(), new.binary(), owner)


def check_old_roles(old: Path, new: Path, owner: Database) -> Iterator[str]:
    """Use roles that the release granted before the migration, with both binaries and no new grants."""
    roles = owner.create_roles(old)
    owner.awa(new, "migrate")
    producer, worker, maintainer, reader = roles.values()

    for queue, binary in [("old", old), ("new", new)]:
        worker.awa(binary, "declare-queue", queue)
        for role in (worker, maintainer):
            producer.awa(binary, "enqueue", "--queue", queue, stdin='{"kind": "ok", "key": "k"}\n{"kind": "bad"}')
            producer.sql(f"select awa.enqueue('{queue}', 'ok'), awa.enqueue_job('{queue}', 'ok', key => 'sql')")
            role.awa(binary, "work", queue, "--drain", "--exec", 'test "$AWA_KIND" = ok || exit 198')
        worker.awa(binary, "discard", "--queue", queue, "--limit", "1")
        prune(binary, maintainer)
        counts = reader.sql(f"select completed, pruned_other, failed from awa.counts('{queue}')")
        if counts != [{"completed": 0, "pruned_other": 6, "failed": 1}] or not listed(binary, reader, "failed"):
            yield f"the {queue} binary left these counts under the release's roles: {counts}"
