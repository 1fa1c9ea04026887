"""Runs jobs for `awa work --exec .. --reuse`, which hands them over line by line."""

import json
import os
import traceback
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class Attempt:
    """One attempt to run a job."""

    job: int
    kind: str
    number: int
    """The attempt number, starting at 1."""
    args: Any


class GiveUp(Exception):
    """Raise from a handler to fail the job permanently, even if it has attempts left."""


def work(handlers: Mapping[str, Callable[[Attempt], object]]) -> None:
    """Run jobs one at a time for ``awa work QUEUE --exec 'python3 PROGRAM' --reuse``.

    ``handlers`` maps each job kind to a function. A job completes when its handler returns, and is
    retried if the handler raises. Delivery is at least once, so handlers must be idempotent.
    Returns when the worker stops.
    """
    # Output of handlers must not be taken for an answer, and their commands must not read jobs.
    with os.fdopen(os.dup(0), encoding="utf-8") as jobs, os.fdopen(os.dup(1), "w", encoding="utf-8") as answers:
        with open(os.devnull) as nothing:
            os.dup2(nothing.fileno(), 0)
        os.dup2(2, 1)
        for line in jobs:
            job = json.loads(line)
            attempt = Attempt(job["job"], job["kind"], job["attempt"], job["args"])
            answers.write(json.dumps(_run(handlers, attempt)) + "\n")
            answers.flush()


def _run(handlers: Mapping[str, Callable[[Attempt], object]], attempt: Attempt) -> dict[str, object]:
    """The answer, with an exit code as `awa work --help` lists them."""
    handler = handlers.get(attempt.kind)
    if handler is None:
        return {"exit": 127, "error": f"this worker has no handler for {attempt.kind}"}
    try:
        handler(attempt)
    except GiveUp as error:
        return {"exit": 198, "error": str(error)}
    except Exception as error:
        traceback.print_exc()
        return {"exit": 1, "error": "".join(traceback.format_exception_only(error)).strip()}
    return {"exit": 0}
