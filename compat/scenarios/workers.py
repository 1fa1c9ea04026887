"""Runs the workers of the scenarios, and compares the effects that they print."""

import json
import tempfile
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from .. import helpers
from ..build import Failed, Tree, attempt
from ..server import Database, background

# Appends the job's id and args to a file, and fails permanently if the args contain the action `fail`.
COMMAND = """args=$(cat); echo "$AWA_JOB_ID $args" >> "$RUNS"; case $args in *'"fail"'*) exit 198;; esac"""


@contextmanager
def working(tree: Tree, database: Database, program: str, queues: Sequence[str]) -> Iterator[list[str]]:
    """Run a worker program until the block ends, and then fill the list with the lines that it printed."""
    printed: list[str] = []
    with background(helpers.workers(tree)[program], *queues, env=database.env) as process:
        yield printed
        process.terminate()
        printed += process.communicate()[0].splitlines()
        if process.returncode != 0:
            raise Failed(f"{program}.rs exited with {process.returncode}")


@contextmanager
def running_command(binary: Path, database: Database, queues: Sequence[str]) -> Iterator[list[tuple[str, Any]]]:
    """Run `awa work` until the block ends, and then fill the list with the id and the args of each run."""
    ran: list[tuple[str, Any]] = []
    with tempfile.NamedTemporaryFile("r") as runs:
        with background(binary, "--quiet", "work", *queues, "--exec", COMMAND, env={**database.env, "RUNS": runs.name}):
            yield ran
        for line in runs.read().splitlines():
            id, args = line.split(maxsplit=1)
            ran.append((id, json.loads(args)))


def crash(binary: Path, database: Database, queue: str) -> None:
    """Leave the queue's job running: its command kills the worker."""
    attempt(binary, "work", queue, "--deadline-s", "5", "--exec", "kill -9 $PPID", env=database.env)


def effect_changes(printed: Sequence[str], effects: Sequence[str], ordered: Sequence[str] = ()) -> Iterator[str]:
    yield from (f"missing effect: {line}" for line in Counter(effects) - Counter(printed))
    yield from (f"unexpected or repeated effect: {line}" for line in Counter(printed) - Counter(effects))
    if (order := [line for line in printed if line in ordered]) != list(ordered):
        yield f"the order of one key's jobs: {order} instead of {ordered}"


def differences(*comparisons: tuple[str, Any, Any]) -> Iterator[str]:
    """Report each subject whose value is not the expected value."""
    for subject, found, expected in comparisons:
        if found != expected:
            yield f"{subject}: {found} instead of {expected}"
