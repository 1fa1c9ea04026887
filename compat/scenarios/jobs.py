"""Builds, finds and reads the jobs of the scenarios. Most are of the kind `task`, and have a name in their args."""

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from ..server import Database


def task(name: str, action: Any = "complete", queue: str = "flows", key: Any = None, **fields: Any) -> Any:
    return {"kind": "task", "queue": queue, "args": {"name": name, "action": action, "key": key}, **fields}


def track(database: Database, job: Any, after: str = "") -> str:
    """Enqueue a tracked job, and return its handle."""
    return str(database.value(f"select awa.track('{json.dumps(job)}', '{{{after}}}')"))


def live(database: Database) -> dict[str, str]:
    """Return the state of each unfinished task."""
    rows = database.sql("select args ->> 'name' as name, state::text from awa.live_jobs where kind = 'task'")
    return {row["name"]: row["state"] for row in rows}


def job_id(database: Database, name: str) -> str:
    """Return the id of an unfinished task."""
    return str(database.value(f"select job_id from awa.live_jobs where args ->> 'name' = '{name}'"))


def ids(record: Any) -> dict[str, str]:
    """Return the id of each task in a record."""
    return {job["args"]["name"]: id for id, job in record["jobs"].items() if job["kind"] == "task"}


def prune(binary: Path, database: Database, *flags: str, failed_retention_s: int = 259200) -> None:
    """Seal the open slot, and prune it and all older slots. The release drops recent successes without further flags."""
    sealed = database.awa(binary, "rotate")["sealed_slot"]
    while database.awa(binary, "prune", f"--failed-retention-s={failed_retention_s}", *flags)["pruned_slot"] != sealed:
        pass


def age_schedules(database: Database) -> None:
    """Let an hour pass. A schedule counts as undeclared after two minutes, which must not happen while its database is stored."""
    database.sql("update awa.schedules set declared_at = declared_at - interval '1 h', undeclared_at = undeclared_at - interval '1 h'")


def listed(binary: Path, database: Database, state: str) -> list[Any]:
    return list(database.awa(binary, "list", "--state", state))


def snapshot(binary: Path, database: Database, queues: Sequence[str]) -> Any:
    """Return every job as `awa show` reports it, and the queues' counts."""
    job_ids = sorted(str(job["job"]) for job in database.awa(binary, "list", "--limit", "10000"))
    return {
        "jobs": {id: database.awa(binary, "show", id) for id in job_ids},
        "counts": {queue: database.awa(binary, "counts", queue) for queue in queues},
    }
