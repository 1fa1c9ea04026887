"""A private PostgreSQL server, and programs that use it."""

import itertools
import json
import os
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, NamedTuple, TypeVar
from urllib.parse import quote

import psycopg
from psycopg.conninfo import conninfo_to_dict
from psycopg.rows import dict_row

from .build import TIMEOUT_S, WORK, Failed, run
from .once import once

LOG = WORK / "background.log"
T = TypeVar("T")
_numbers = itertools.count(1)


@dataclass(frozen=True)
class Database:
    host: str
    port: str
    user: str
    name: str

    @property
    def url(self) -> str:
        return f"postgresql:///{self.name}?host={quote(self.host)}&port={self.port}&user={self.user}"

    @property
    def env(self) -> dict[str, str]:
        return {"DATABASE_URL": self.url}

    def create(self) -> "Database":
        """Create an empty database on the same server."""
        name = f"compat{next(_numbers)}"
        self.sql(f"create database {name} encoding 'UTF8' template template0")
        return replace(self, name=name)

    def copy(self) -> "Database":
        """Copy this database. The server waits briefly for its other sessions to end."""
        name = f"compat{next(_numbers)}"
        self.sql(f"create database {name} template {self.name}")
        return replace(self, name=name)

    def install(self, *binaries: Path, restricted: bool = False) -> "Database":
        """Return a new database that these binaries have migrated in turn. A copy is much faster than a migration.

        With `restricted`, `PUBLIC` may not execute new functions.
        """
        return self._template(binaries, restricted).copy()

    @once
    def _template(self, binaries: tuple[Path, ...], restricted: bool) -> "Database":
        *earlier, last = binaries
        database = self.install(*earlier, restricted=restricted) if earlier else self.create()
        if restricted:
            database.sql("alter default privileges revoke execute on functions from public")
        database.awa(last, "migrate")
        return database

    def create_roles(self, binary: Path) -> "Roles":
        """Create a role for each access level, with the grants that the binary prints."""
        roles = {access: replace(self, user=f"{self.name}_{access}") for access in Roles._fields}
        for access, role in roles.items():
            self.sql(f"create role {role.user} login; {run(binary, 'grants', access, '--to', role.user)}")
        return Roles(**roles)

    def sql(self, text: str) -> list[dict[str, Any]]:
        with psycopg.connect(self.url, autocommit=True, row_factory=dict_row) as connection:
            cursor = connection.execute(text.encode())
            return cursor.fetchall() if cursor.description else []

    def value(self, query: str) -> Any:
        (value,) = self.sql(query)[0].values()
        return value

    def awa(self, binary: Path, *arguments: str, stdin: str = "") -> Any:
        """Return the JSON output of a command that must succeed."""
        return json.loads(run(binary, "--json", "--quiet", *arguments, stdin=stdin, env=self.env))


class Roles(NamedTuple):
    """One database, as the role of each access level."""

    producer: Database
    worker: Database
    maintainer: Database
    reader: Database

    def on(self, database: Database) -> "Roles":
        """Return the same roles on a copy of their database."""
        return Roles(*(replace(role, name=database.name) for role in self))


@contextmanager
def private_server(devpg: Path) -> Iterator[Database]:
    # Autovacuum could hold the lock that a prune needs. The server stops when its standard input closes.
    command = [str(devpg), "--private", "--set", "autovacuum=off"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as server:
        assert server.stdout is not None
        settings = conninfo_to_dict(server.stdout.readline().strip())
        if not settings:
            raise Failed("awa-devpg did not start a server")
        yield Database(*(str(settings[key]) for key in ("host", "port", "user", "dbname")))


@contextmanager
def background(*command: str | Path, env: Mapping[str, str]) -> Iterator[subprocess.Popen[str]]:
    """Run a program until the block ends. A timeout kills it, so that reading its output cannot hang."""
    options: dict[str, Any] = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "env": {**os.environ, **env}}
    with LOG.open("a") as log, subprocess.Popen(command, stderr=log, text=True, **options) as process:
        timeout = threading.Timer(TIMEOUT_S, process.kill)
        timeout.start()
        try:
            yield process
        finally:
            process.terminate()
            process.wait()
            timeout.cancel()


def wait_until(what: str, condition: Callable[[], T]) -> T:
    started = time.monotonic()
    while not (result := condition()):
        waited_s = time.monotonic() - started
        if waited_s > TIMEOUT_S:
            raise Failed(f"timed out waiting until {what}")
        # Most polls start a server process, so a long wait polls less often.
        time.sleep(min(0.05 + waited_s / 5, 1))
    return result
