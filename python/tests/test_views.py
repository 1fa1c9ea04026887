"""Every view can be read, with jobs in every state and in any time zone."""

import json
import os
import subprocess
import time
from contextlib import contextmanager

import psycopg
from conftest import awa_command

import awa

ZONES = ["UTC", "Pacific/Kiritimati", "Etc/GMT+12", "Asia/Kathmandu"]
HANDLER = 'case "$AWA_KIND" in failed) exit 198;; retryable) exit 1;; running) exec sleep 600;; esac'


@contextmanager
def working(queue):
    with subprocess.Popen([os.environ["AWA"], "work", queue, "--grace-s=0", "--exec", HANDLER], stdin=subprocess.DEVNULL) as worker:
        try:
            yield
        finally:
            worker.terminate()


def states(connection):
    """Read all columns of the views of jobs in every zone and format, and return the queues and states of their jobs."""
    views = connection.execute("select viewname from pg_views where schemaname = 'awa' and viewname <> 'dump_guard'").fetchall()
    seen = set()
    for zone in ZONES:
        connection.execute("select set_config('timezone', %s, false)", [zone])
        for (view,) in views:
            for binary in [False, True]:
                cursor = connection.cursor(row_factory=psycopg.rows.dict_row, binary=binary)
                seen |= {(row["queue"], row["state"]) for row in cursor.execute(f"select * from awa.{view}")}
    return seen


def test_views_are_readable_in_any_time_zone(connection, queue):
    awa_command("limit", "set", queue, "--order-by", "order")
    for kind in ["completed", "failed", "retryable"]:
        awa.enqueue(connection, queue, kind, {"order": kind})
    # The second job is parked behind the first.
    for kind in ["running", "available"]:
        awa.enqueue(connection, queue, kind, {"order": "same"})
    job = {"queue": queue, "kind": "k"}
    last = json.dumps({**job, "run_at": "9999-12-31T23:59:59.999999Z"})
    depend = "select awa.track(%s, array[awa.track(%s)])"
    dependants = [connection.execute(depend, [json.dumps(job), last]).fetchone()[0] for _ in range(2)]
    awa_command("cancel", dependants[0].split("_")[1])

    names = ["available", "scheduled", "retryable", "running", "waiting_external", "completed", "failed", "cancelled"]
    with working(queue):
        deadline = time.monotonic() + 180
        while missing := {(queue, name) for name in names} - states(connection):
            assert time.monotonic() < deadline, missing
            time.sleep(0.05)
