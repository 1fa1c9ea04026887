"""Replays the transcripts with the release and with today's binary, and compares the responses."""

import json
import re
import socket
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import ExitStack
from html import unescape
from http import HTTPStatus
from http.client import HTTPConnection
from string import Template
from typing import Any
from urllib.parse import urlencode, urljoin

import psycopg

from . import helpers
from .build import HERE, TIMEOUT_S, Failed, Tree, attempt
from .compare import json_changes, without_internal_times
from .flags import commands
from .server import Database, background, wait_until

SHELL = 'awa() { "$AWA" --json --quiet "$@"; }; '
# `serve` answers the HTTP steps, and `demo` checks its own results.
NOT_REPLAYED = {"demo", "serve"}
LISTENERS = {
    "dashboard": "serve --write --listen",
    "installations": 'serve --installations "$LIST" --listen',
    "health": "work default --exec true --health",
}
TOKEN = "the-token-of-the-transcripts"
TRANSCRIPTS = sorted(path.stem for path in HERE.glob("transcripts/*.txt"))


def steps(transcript: str) -> list[str]:
    lines = (HERE / f"transcripts/{transcript}.txt").read_text().splitlines()
    return [line for line in lines if line and not line.startswith("#")]


def upgrades(transcript: str) -> bool:
    """Whether a transcript starts from the release's schema."""
    return steps(transcript)[0] == "ok upgrade"


def series(scrape: str) -> dict[str, bool]:
    """Return a key for the type of each Prometheus metric, and for the name of each of its labels."""
    types = re.findall(r"^# TYPE (.*)", scrape, re.MULTILINE)
    samples = re.findall(r"^(\w+)\{(.*)}", scrape, re.MULTILINE)
    labels = [f"{name} by {label}" for name, text in samples for label in re.findall(r'(\w+)="', text)]
    return dict.fromkeys(types + labels, True)


def is_listening(address: str) -> bool:
    host, port = address.split(":")
    with socket.socket() as client:
        return client.connect_ex((host, int(port))) == 0


class Session:
    """Runs steps with one binary on one database. Each step returns its status and its response."""

    def __init__(self, release: Tree, tree: Tree, installer: Tree, database: Database, cleanup: ExitStack) -> None:
        self.release = release
        self.installer = installer
        self.database = database
        self.cleanup = cleanup
        self.started = cleanup.enter_context(ExitStack())
        installations = cleanup.enter_context(tempfile.TemporaryDirectory()) + "/installations"
        paths = {"awa": tree.binary(), "installer": installer.binary(), "list": installations, **helpers.workers(tree), **helpers.tools(tree)}
        self.variables = {name.upper(): str(path) for name, path in paths.items()}
        self.variables["AWA_PAGE_TOKEN"] = TOKEN
        self.addresses: dict[str, str] = {}
        self.roles: dict[str, Database] = {}

    @property
    def env(self) -> dict[str, str]:
        return {**self.variables, **self.database.env}

    def run(self, action: str) -> tuple[str, Any]:
        match action.split(maxsplit=1):
            case ["upgrade"]:
                self.roles = self.database.create_roles(self.release.binary())._asdict()
                self.database.awa(self.installer.binary(), "migrate")
            case ["as", access]:
                self.database = self.roles[access]
            case ["start", command]:
                self.started.enter_context(background("bash", "-c", f"exec {command}", env=self.env))
            case ["stop"]:
                self.started.close()
            case ["until", query]:
                wait_until(query, lambda: self.database.value(Template(query).substitute(self.variables)))
            case ["sql", query]:
                return self.sql(query)
            case [listener, request] if listener in LISTENERS:
                return self.finished(listener, request)
            case _:
                return self.shell(action)
        return "ok", None

    def shell(self, command: str) -> tuple[str, Any]:
        result = attempt("bash", "-c", SHELL + command, env=self.env)
        try:
            return str(result.returncode), json.loads(result.stdout)
        except ValueError:
            return str(result.returncode), "(not JSON)" if result.stdout else None

    def sql(self, query: str) -> tuple[str, Any]:
        try:
            return "ok", self.database.sql(Template(query).substitute(self.variables))
        except psycopg.Error as error:
            return str(error.sqlstate), None

    def finished(self, listener: str, request: str) -> tuple[str, Any]:
        """Repeat a GET while the dashboard responds that its action or search is still running."""
        # The response replaces variables such as `$LOCATION`.
        request = Template(request).substitute(self.variables).replace("$", "$$")
        responses: list[tuple[str, Any]] = []

        def has_finished() -> bool:
            responses.append(self.http(listener, request))
            return responses[-1][0] != "202" or not request.startswith("GET ")

        wait_until(request, has_finished)
        return responses[-1]

    def http(self, listener: str, request: str) -> tuple[str, Any]:
        if listener not in self.addresses:
            self.addresses[listener] = self._listen(listener)
        method, path, *form = Template(request).substitute(self.variables).split()
        headers = {"Sec-Fetch-Site": "same-origin", "Content-Type": "application/x-www-form-urlencoded"}
        headers["Authorization"] = f"Bearer {TOKEN}"
        connection = HTTPConnection(self.addresses[listener], timeout=TIMEOUT_S)
        connection.request(method, path, "".join(form), headers)
        with connection.getresponse() as response:
            body = response.read().decode()
            self.variables["LOCATION"] = urljoin(path, response.getheader("Location"))
            hidden = re.findall(r'<input type="hidden" name="(\w+)" value="([^"]*)"', body)
            self.variables["HIDDEN"] = urlencode({name: unescape(value) for name, value in hidden})
            # A worker's metrics appear over time, so the `metrics` check compares those.
            metrics = series(body) if path == "/metrics" and listener != "health" else {}
            # The manual gives only the status of a probe or a missing page.
            is_probe = listener == "health" and path != "/metrics"
            content_type = None if is_probe or response.status == HTTPStatus.NOT_FOUND else response.getheader("Content-Type")
            return str(response.status), {"Content-Type": content_type, **metrics}

    def _listen(self, listener: str) -> str:
        with socket.create_server(("127.0.0.1", 0)) as free:
            address = f"127.0.0.1:{free.getsockname()[1]}"
        command = f"{LISTENERS[listener]} {address}"
        process = self.cleanup.enter_context(background("bash", "-c", f'exec "$AWA" --quiet {command}', env=self.env))
        wait_until(f"the {listener} listens", lambda: process.poll() is not None or is_listening(address))
        if process.poll() is not None:
            raise Failed(f"awa {command} exited with {process.returncode}")
        return address


def replay(transcript: str, release: Tree, tree: Tree, installer: Tree, server: Database) -> Iterator[tuple[str, str | None, Any]]:
    """Yield each step, its status if that is not the expected one, and its response."""
    with ExitStack() as cleanup:
        database = server.install(release.binary(), restricted=True) if upgrades(transcript) else server.create()
        session = Session(release, tree, installer, database, cleanup)
        for step in steps(transcript):
            expected, action = step.split(maxsplit=1)
            status, response = session.run(action)
            if expected.startswith("$"):
                if not response:
                    raise Failed(f"{step}: {status}, with no value")
                (value,) = response[0].values() if isinstance(response, list) else [response]
                session.variables[expected[1:]] = str(value)
                expected, response = status, None
            yield step, None if status == expected else status, response


def baseline(transcript: str, old: Tree, server: Database) -> list[Any]:
    """The release's responses on its own schema."""
    replayed = list(replay(transcript, old, old, old, server))
    if wrong := [f"{step}: {status}" for step, status, _ in replayed if status]:
        raise Failed("\n".join([f"{old.name} itself disagrees with {transcript}.txt:", *wrong]))
    return [without_internal_times(response) for _, _, response in replayed]


def differences(expected: list[Any], replayed: Iterable[tuple[str, str | None, Any]]) -> Iterator[str]:
    for before, (step, status, after) in zip(expected, replayed, strict=True):
        if status:
            yield f"{step}: the status is {status}"
        elif before is not None:
            exact = step.split()[1] in ("sql", *LISTENERS)
            yield from (f"{step}: {change}" for change in json_changes(before, after, exact=exact))


def require_every_command(old: Tree) -> None:
    text = "\n".join(step for name in TRANSCRIPTS for step in steps(name))
    for command in commands(old):
        if command not in NOT_REPLAYED and f" awa {command}" not in text:
            raise Failed(f"no transcript runs awa {command}")


def check(transcript: str, old: Tree, new: Tree, server: Database) -> Iterator[str]:
    """Compare the responses of both binaries on today's schema with the baseline."""
    require_every_command(old)
    expected = baseline(transcript, old, server)
    for client in (new, old):
        changes = differences(expected, replay(transcript, old, client, new, server))
        yield from (f"with {client.name}: {change}" for change in changes)
