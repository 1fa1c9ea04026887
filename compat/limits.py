"""Checks that limits and order hold while the release's worker and today's serve the same queues."""

import json
import tempfile
from collections import Counter
from collections.abc import Iterator
from contextlib import AbstractContextManager
from pathlib import Path

from .build import Tree, attempt
from .server import Database, background, wait_until

# Workers leave the backlog of the first queue in its lanes, and park that of the second.
QUEUES = {"whole": "--running 3", "ordered": "--running 3 --group-by tenant --group-running 2 --order-by key"}
JOBS = 60
FILL = """
select awa.enqueue('{queue}', 'k', jsonb_build_object('queue', '{queue}', 'tenant', n % 2, 'key', n % 6, 'n', n))
  from generate_series({first}, {last}) as n
"""
HANDLER = 'job="$RELEASE $(cat)"; echo "1 $job" >>"$LOG"; sleep 0.03; echo "-1 $job" >>"$LOG"'


def check(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    yield from share_queues(old, new, server)
    # Behind a pooler, the release's claims call the functions of migrations/sql/previous_release.sql.
    yield from share_queues(old, new, server, "--behind-pooler")


def share_queues(old: Tree, new: Tree, server: Database, *flags: str) -> Iterator[str]:
    database = server.install(new.binary())
    for queue, limits in QUEUES.items():
        database.awa(new.binary(), "declare-queue", queue)
        database.awa(new.binary(), "limit", "set", queue, *limits.split())

    with tempfile.NamedTemporaryFile("r") as file:
        log = Path(file.name)

        def worker(tree: Tree) -> AbstractContextManager[object]:
            env = {**database.env, "RELEASE": "old" if tree is old else "new", "LOG": str(log)}
            return background(tree.binary(), "work", *QUEUES, *flags, "--concurrency", "2", "--exec", HANDLER, env=env)

        def run_jobs(first: int, ended: int) -> None:
            for queue in QUEUES:
                database.sql(FILL.format(queue=queue, first=first, last=first + JOBS - 1))
            wait_until(f"{ended} jobs have ended", lambda: log.read_text().count("\n-1 ") >= ended)

        with worker(old):
            run_jobs(0, ended=2)
            with worker(new):
                run_jobs(JOBS, ended=2 * JOBS * len(QUEUES))
            nested = attempt(new.binary(), "limit", "set", "whole", "--order-by-path", "account.id", env=database.env)
            if nested.returncode != 0:
                yield f"a nested argument was refused beside the release's worker: {nested.stderr}"
        yield from judge(log.read_text().splitlines())


def judge(lines: list[str]) -> Iterator[str]:
    running: Counter[str] = Counter()
    started: dict[str, list[int]] = {}
    servers: set[tuple[str, str]] = set()
    for line in lines:
        change, release, text = line.split(" ", 2)
        args = json.loads(text)
        queue = args["queue"]
        limits = {queue: 3} | ({f"tenant {args['tenant']}": 2, f"key {args['key']}": 1} if queue == "ordered" else {})
        for scope, limit in limits.items():
            running[scope] += int(change)
            if running[scope] > limit:
                yield f"{scope} has {running[scope]} running jobs at: {line}"
            if change == "1":
                started.setdefault(scope, []).append(args["n"])
        servers.add((release, queue))
    for scope, jobs in started.items():
        if scope in QUEUES and sorted(jobs) != list(range(2 * JOBS)):
            yield f"not every job of {scope} ran once: {jobs}"
        if scope.startswith("key") and jobs != sorted(jobs):
            yield f"{scope} ran out of order: {jobs}"
    if len(servers) != 2 * len(QUEUES):
        yield f"both workers must serve both queues, but these did: {sorted(servers)}"
