"""Checks that activation excludes the workers of 618e84e until deactivation, and no later workers."""

import signal
import subprocess
from collections.abc import Iterator
from contextlib import AbstractContextManager
from pathlib import Path

import psycopg

from .build import V053, Tree, attempt
from .server import LOG, Database, background, wait_until

LEADS = "select exists (select from awa.leadership where expires_at > clock_timestamp())"
REJECTION = "uses features of a newer release"


def activation_error(database: Database) -> str | None:
    try:
        database.sql("select awa.activate()")
    except psycopg.DatabaseError as error:
        if error.sqlstate != "AWA10":
            raise
        return error.diag.message_primary
    return None


def rejections(context: str) -> int:
    """Count the rejections that background programs have logged for a statement."""
    return sum(REJECTION in line and context in line for line in LOG.read_text().splitlines())


def count(database: Database, state: str) -> int:
    return int(database.value(f"select {state} from awa.counts('default')"))


def worker(binary: Path, database: Database) -> AbstractContextManager[subprocess.Popen[str]]:
    return background(binary, "work", "default", "--exec", "true", env=database.env)


def check(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    owner = server.install(old.binary(), restricted=True)
    roles = owner.create_roles(old.binary())
    scenario = check_admission if old.is_since(V053) else check_exclusion
    yield from scenario(old, new, owner, roles["producer"], roles["maintainer"])


def check_admission(old: Tree, new: Tree, owner: Database, producer: Database, maintainer: Database) -> Iterator[str]:
    def runs_and_leads(binary: Path, command: str) -> None:
        jobs = count(owner, "completed") + 1
        producer.awa(binary, command, stdin='{"kind": "k"}')
        wait_until(f"{jobs} jobs are completed", lambda: count(owner, "completed") == jobs and owner.value(LEADS))

    # One process lives through the migration and the activation, and another starts after them.
    with worker(old.binary(), maintainer):
        runs_and_leads(old.binary(), "enqueue")
        owner.awa(new.binary(), "migrate")
        runs_and_leads(old.binary(), "enqueue")
        if error := activation_error(producer):
            yield f"activation beside the release's worker gave: {error!r}"
        runs_and_leads(new.binary(), "track")
    wait_until("the worker has resigned", lambda: not owner.value(LEADS))
    maintainer.awa(new.binary(), "limit", "set", "default", "--running", "1")
    with worker(old.binary(), maintainer):
        runs_and_leads(old.binary(), "track")


def check_exclusion(old: Tree, new: Tree, owner: Database, producer: Database, maintainer: Database) -> Iterator[str]:
    # The release's grants omit some of its own functions.
    owner.sql(f"grant execute on all functions in schema awa to {producer.user}, {maintainer.user}")

    def enqueue() -> None:
        producer.awa(old.binary(), "enqueue", stdin='{"kind": "k"}')

    def completes(jobs: int) -> None:
        wait_until(f"{jobs} jobs are completed", lambda: count(owner, "completed") == jobs and owner.value(LEADS))

    # One process lives through the migration, the activation and the deactivation.
    with worker(old.binary(), maintainer) as process:
        enqueue()
        completes(1)
        owner.awa(new.binary(), "migrate")
        enqueue()
        completes(2)
        error = activation_error(producer) or ""
        if f"the leader, process {process.pid} on " not in error:
            yield f"activation beside the release's worker gave: {error!r}"

        process.send_signal(signal.SIGSTOP)
        try:
            # As if it had been frozen for a minute.
            owner.sql("update awa.workers set beat_at = beat_at - interval '1 min'; update awa.leadership set expires_at = now()")
            if error := activation_error(producer) or "":
                yield f"activation beside a frozen worker gave: {error!r}"
            enqueue()
        finally:
            process.send_signal(signal.SIGCONT)
        wait_until("the thawed worker may neither claim nor lead", lambda: rejections("claim") and rejections("leadership"))
        wait_until("its heartbeats are rejected", lambda: rejections("heartbeat"))
        if "worker_excluded" not in attempt(new.binary(), "doctor", "--json", env=owner.env).stdout:
            yield "the doctor does not report the excluded worker"
        yield from check_excluded(old.binary(), maintainer)

        if not maintainer.awa(new.binary(), "deactivate")["deactivated"]:
            yield "the installation was not deactivated"
        completes(3)
    enqueue()
    maintainer.awa(old.binary(), "work", "default", "--drain", "--exec", "true")

    # Today's worker neither prevents activation nor is excluded.
    with worker(new.binary(), maintainer):
        completes(4)
        if error := activation_error(maintainer) or "":
            yield f"activation beside today's worker gave: {error!r}"
        enqueue()
        completes(5)


def check_excluded(old: Path, database: Database) -> Iterator[str]:
    started = attempt(old, "work", "default", "--drain", "--exec", "true", env=database.env)
    if started.returncode == 0 or REJECTION not in started.stderr:
        yield f"the release's worker exited with {started.returncode} on an activated installation: {started.stderr}"
    if database.value(LEADS):
        yield "the release leads an activated installation"
    jobs = database.awa(old, "list", "--state", "available")
    if [database.awa(old, "show", str(job["job"]))["attempt"] for job in jobs] != [0]:
        yield f"the release should list one unclaimed job, and lists {jobs}"
