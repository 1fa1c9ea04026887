"""Replays transcript.txt with the release and with today's binary, and compares the responses."""

import json
import socket
from collections.abc import Iterator
from contextlib import ExitStack
from functools import cache
from http.client import HTTPConnection
from string import Template
from typing import Any

import psycopg

from .build import HERE, RELEASE, TIMEOUT_S, Failed, Tree, attempt
from .compare import json_changes
from .flags import commands
from .programs import probe
from .server import Database, background, wait_until

STEPS = [line for line in (HERE / "transcript.txt").read_text().splitlines() if line and not line.startswith("#")]
SHELL = 'awa() { "$AWA" --json --quiet "$@"; }; '
# `serve` answers the HTTP steps, and `demo` checks its own results.
NOT_REPLAYED = {"demo", "serve"}


def is_listening(address: str) -> bool:
    host, port = address.split(":")
    with socket.socket() as client:
        return client.connect_ex((host, int(port))) == 0


class Session:
    """Runs steps with one binary on one database. Each step returns its status and its response."""

    def __init__(self, tree: Tree, installer: Tree, database: Database, cleanup: ExitStack) -> None:
        self.tree = tree
        self.database = database
        self.cleanup = cleanup
        self.variables = {"AWA": str(tree.binary()), "INSTALLER": str(installer.binary()), "PROBE": str(probe(tree))}
        self.addresses: dict[str, str] = {}

    def shell(self, command: str) -> tuple[str, Any]:
        result = attempt("bash", "-c", SHELL + command, env={**self.variables, **self.database.env})
        try:
            return str(result.returncode), json.loads(result.stdout)
        except ValueError:
            return str(result.returncode), "(not JSON)" if result.stdout else None

    def sql(self, query: str) -> tuple[str, Any]:
        try:
            return "ok", self.database.sql(Template(query).substitute(self.variables))
        except psycopg.Error as error:
            return str(error.sqlstate), None

    def http(self, listener: str, request: str) -> tuple[str, Any]:
        if listener not in self.addresses:
            self.addresses[listener] = self._listen(listener)
        method, path, *form = Template(request).substitute(self.variables).split()
        headers = {"Sec-Fetch-Site": "same-origin", "Content-Type": "application/x-www-form-urlencoded"}
        connection = HTTPConnection(self.addresses[listener], timeout=TIMEOUT_S)
        connection.request(method, path, "".join(form), headers)
        with connection.getresponse() as response:
            response.read()
            return str(response.status), {"Content-Type": response.getheader("Content-Type")}

    def _listen(self, listener: str) -> str:
        with socket.create_server(("127.0.0.1", 0)) as free:
            address = f"127.0.0.1:{free.getsockname()[1]}"
        command = {"dashboard": "serve --write --listen", "health": "work default --exec true --health"}[listener]
        arguments = ["--quiet", *command.split(), address]
        process = self.cleanup.enter_context(background(self.tree.binary(), *arguments, env=self.database.env))
        wait_until(f"the {listener} listens", lambda: process.poll() is not None or is_listening(address))
        if process.poll() is not None:
            raise Failed(f"awa {command} exited with {process.returncode}")
        return address


def replay(tree: Tree, installer: Tree, database: Database) -> Iterator[tuple[str, str | None, Any]]:
    """Yield each step, its status if that is not the expected one, and its response."""
    with ExitStack() as cleanup:
        session = Session(tree, installer, database, cleanup)
        for step in STEPS:
            expected, tool, rest = step.split(maxsplit=2)
            if tool == "sql":
                status, response = session.sql(rest)
            elif tool in ("dashboard", "health"):
                status, response = session.http(tool, rest)
            else:
                status, response = session.shell(f"{tool} {rest}")
            if expected.startswith("$"):
                if not response:
                    raise Failed(f"{step}: {status}, with no row")
                (session.variables[expected[1:]],) = map(str, response[0].values())
                expected, response = "ok", None
            yield step, None if status == expected else status, response


@cache
def baseline(old: Tree, server: Database) -> list[Any]:
    """The release's responses on its own schema."""
    for command, _ in commands(old.binary()):
        if not NOT_REPLAYED & set(command) and not any(" ".join([" awa", *command]) in step for step in STEPS):
            raise Failed(f"transcript.txt never runs awa {' '.join(command)}")
    replayed = list(replay(old, old, server.create()))
    if wrong := [f"{step}: {status}" for step, status, _ in replayed if status]:
        raise Failed("\n".join([f"{RELEASE} itself disagrees with transcript.txt:", *wrong]))
    return [response for _, _, response in replayed]


def check(old: Tree, new: Tree, server: Database, *, client: Tree) -> Iterator[str]:
    """Compare the responses of `client` on today's schema with the baseline."""
    for before, (step, status, after) in zip(baseline(old, server), replay(client, new, server.create()), strict=True):
        is_shell = step.split()[1] not in ("sql", "dashboard", "health")
        if status:
            yield f"{step}: the status is {status}"
        elif before is not None:
            yield from (f"{step}: {change}" for change in json_changes(before, after, exact=not is_shell))
