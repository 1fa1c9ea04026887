"""A server with Awa in the schema `awa`, and a queue of its own for each test: cli/tests/it/python.rs starts both."""

import itertools
import os
import subprocess
from collections.abc import Iterator
from typing import Any

import psycopg
import pytest

URL = os.environ.get("DATABASE_URL", "")
_numbers = itertools.count()


def pytest_configure() -> None:
    if "AWA" not in os.environ:
        pytest.exit("run these tests by `cargo test -p awa-cli --test it -- --ignored python::`", returncode=1)
    # Where `python -m awa` looks for the command.
    os.environ["PATH"] = os.path.dirname(os.environ["AWA"]) + os.pathsep + os.environ["PATH"]


def run(*command: str) -> str:
    """Run a program to its end, which must be a success, and return its output."""
    ended = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=180)
    assert ended.returncode == 0, f"{command}: {ended.stdout}{ended.stderr}"
    return ended.stdout


def awa_command(*arguments: str) -> str:
    return run(os.environ["AWA"], *arguments)


@pytest.fixture
def queue() -> str:
    name = f"q{next(_numbers)}"
    awa_command("declare-queue", name)
    return name


@pytest.fixture
def connection() -> Iterator[psycopg.Connection[Any]]:
    """Each statement commits, unless a test begins a transaction."""
    with psycopg.connect(URL, autocommit=True) as connection:
        yield connection


@pytest.fixture
def app(connection, queue, tmp_path):
    from workers import App

    app = App(connection, queue, tmp_path)
    yield app
    if app.worker:
        app.worker.kill()
        app.worker.wait()
