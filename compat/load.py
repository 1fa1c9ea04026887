"""Upgrades the release while its workers run jobs, and while SQL producers enqueue, track and signal."""

import itertools
import json
import random
import tempfile
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import psycopg

from . import helpers
from .build import TIMEOUT_S, Failed, Tree, run
from .server import Database, background, wait_until

# Every job of these calls gets a name of its own, which its handler records.
CALLS = {
    "enqueue": "select awa.enqueue('default', 'k', %(args)s)",
    "defer": "select awa.enqueue_job('default', 'k', %(args)s, key => %(name)s, run_at => now() + '0.1 s')",
    "track": "select awa.track(jsonb_build_object('queue', 'flows', 'kind', 'task', 'args', %(args)s::jsonb))",
    "signal": "select awa.signal(%(token)s, '5')",
    "signal_at": "select awa.signal_at(%(name)s)",
    # Django reads a task's result in the application's transaction.
    "load_job": "select awa.load_job(awa.enqueue('default', 'k', %(args)s))",
}
# Each producer commits so many transactions before the migration, and as many after it.
COMMITS = 6
HANDLER = """while read -r job; do echo "$job" >>"$RUNS"; echo '{"exit": 0}'; done"""
TOKENS = """
select format('signal_%s_%s', job_id, replace(secret::text, '-', '')) as token
  from awa.promises where kind = 'signal' and outcome is null
"""
UNKNOWN_TOKEN = "signal_999999999_9f86d081884c4d659a2feaa0c55ad015"
VERSION = "select max(version) from awa.schema_migrations"
_numbers = itertools.count()


class Producer(threading.Thread):
    """Repeats a transaction that makes the given calls, on one connection."""

    def __init__(self, database: Database, calls: Sequence[str], pause_s: float) -> None:
        super().__init__()
        self.database = database
        self.calls = calls
        self.pause_s = pause_s
        self.stopping = threading.Event()
        self.commits = 0
        self.jobs: set[str] = set()
        self.error: psycopg.Error | None = None

    def run(self) -> None:
        try:
            with psycopg.connect(self.database.url, autocommit=True, options=f"-c statement_timeout={TIMEOUT_S}s") as connection:
                while not self.stopping.wait(random.uniform(0, 2 * self.pause_s)):
                    self._transact(connection)
        except psycopg.Error as error:
            self.error = error

    def _transact(self, connection: psycopg.Connection[Any]) -> None:
        # The token is read outside the transaction, so that only the calls decide the order of its locks.
        waiting = connection.execute(TOKENS).fetchall() if "signal" in self.calls else []
        token = random.choice(waiting)[0] if waiting else UNKNOWN_TOKEN
        names = {call: f"{call} {next(_numbers)}" for call in self.calls}
        with connection.transaction():
            for call, name in names.items():
                args = json.dumps({"name": name, "action": "await_signal"})
                connection.execute(CALLS[call].encode(), {"name": name, "args": args, "token": token})
        self.jobs |= {name for call, name in names.items() if not call.startswith("signal")}
        self.commits += 1


@contextmanager
def producing(producers: list[Producer]) -> Iterator[None]:
    """Run the producers before, during and after the block."""

    def await_commits() -> None:
        targets = {producer: producer.commits + COMMITS for producer in producers}
        wait_until("the producers have committed", lambda: all(p.error or p.commits >= n for p, n in targets.items()))

    for producer in producers:
        producer.start()
    try:
        await_commits()
        yield
        await_commits()
    finally:
        for producer in producers:
            producer.stopping.set()
        for producer in producers:
            producer.join()


def by_command(binary: Path, database: Database) -> None:
    database.awa(binary, "migrate")


def by_script(binary: Path, database: Database) -> None:
    script = run(binary, "migrate", "--sql", "--from", str(database.value(VERSION)))
    with psycopg.connect(database.url, autocommit=True, options=f"-c statement_timeout={TIMEOUT_S}s") as connection:
        connection.execute(script.encode())


def upgrade(old: Tree, new: Tree, database: Database, migrate: Callable[[Path, Database], None]) -> Iterator[str]:
    database.awa(old.binary(), "declare-queue", "flows")
    calls = list(CALLS)
    # Single enqueues are frequent enough to arrive between any two locks that a migration takes far apart.
    producers = [Producer(database, ["enqueue"], 0.01), Producer(database, calls, 0.15), Producer(database, calls[::-1], 0.15)]
    commands: list[list[str | Path]] = [
        [old.binary(), "--quiet", "work", "default", "--concurrency=4", "--reuse", "--exec", HANDLER],
        ["sh", "-c", 'exec "$0" flows >>"$RUNS"', helpers.workers(old)["workflows"]],
    ]

    with tempfile.NamedTemporaryFile("r") as runs, ExitStack() as cleanup:
        workers = [cleanup.enter_context(background(*command, env={**database.env, "RUNS": runs.name})) for command in commands]

        def while_working(query: str) -> Any:
            if codes := [worker.returncode for worker in workers if worker.poll() is not None]:
                raise Failed(f"workers exited with {codes}")
            return database.value(query)

        def is_drained() -> Any:
            database.sql(f"select awa.signal(token, '5') from ({TOKENS}) as waiting")
            return while_working("select not exists (select from awa.live_jobs)")

        wait_until("the workers have started", lambda: while_working("select count(*) from awa.workers") == len(workers))
        with producing(producers):
            try:
                migrate(new.binary(), database)
            except (Failed, psycopg.Error) as error:
                yield f"the migration failed: {error}"
        yield from (f"a transaction of {', '.join(p.calls)} failed: {p.error}" for p in producers if p.error)
        wait_until("all jobs have finished", is_drained)
        lines = runs.read().splitlines()

    ran = {json.loads(line)["args"]["name"] if line[0] == "{" else line.removesuffix(": quoted 17, paid 5") for line in lines}
    if missing := sorted(job for producer in producers for job in producer.jobs - ran):
        yield f"{len(missing)} committed jobs did not run, such as {missing[:5]}"
    if (version := database.value(VERSION)) != database.awa(new.binary(), "version")["schema_version"]:
        yield f"the schema is still v{version:03}"


def check(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    for name, migrate in [("awa migrate", by_command), ("the script", by_script)]:
        yield from (f"{name}: {problem}" for problem in upgrade(old, new, server.install(old.binary()), migrate))
