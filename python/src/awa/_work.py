"""Runs jobs for `awa work --exec .. --reuse`, which hands them over line by line."""

import asyncio
import json
import os
import sys
import traceback
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass
from typing import Any, TextIO

from ._complete import EventLoop, complete
from ._django import refresh_connections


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

    ``handlers`` maps each job kind to a function or coroutine function. A job completes when its
    handler returns, and is retried if the handler raises. If the handler returns an awaitable or a
    future, its result decides; all awaitables run on one event loop. A generator fails the attempt.
    Delivery is at least once, so handlers must be idempotent. Returns when the worker stops.
    """
    process = os.getpid()
    with _take_input() as jobs, _take_responses() as responses, closing(EventLoop()) as loop:
        for line in jobs:
            job = json.loads(line)
            if not isinstance(job, dict) or not job.keys() >= {"job", "kind", "attempt", "args"}:
                raise SystemExit("awa.work did not receive a job: run it under `awa work --exec .. --reuse`")
            attempt = Attempt(job["job"], job["kind"], job["attempt"], job["args"])
            _refresh_django(loop, check=True)
            code, error = _run(handlers, attempt, loop)
            _flush_output()
            if os.getpid() != process:
                # The handler forked, and its child returned too. Only the parent may respond.
                os._exit(code)
            _refresh_django(loop, check=False)
            # Unpaired surrogates, as in undecodable file names, are not valid in JSON.
            error = error.encode(errors="backslashreplace").decode()
            responses.write(json.dumps({"job": attempt.job, "exit": code, "error": error}) + "\n")
            responses.flush()


def _take_input() -> TextIO:
    """Open the stream of jobs, and hide it from handlers and their child processes."""
    jobs = os.fdopen(os.dup(0), encoding="utf-8")
    with open(os.devnull) as nothing:
        os.dup2(nothing.fileno(), 0)
    return jobs


def _take_responses() -> TextIO:
    """Open the response descriptor if there is one. Otherwise take over standard output."""
    number, inode = os.environ.pop("AWA_RESPONSE_FD", ""), os.environ.pop("AWA_RESPONSE_INODE", "")
    try:
        # A wrapper may have closed the descriptor, and its number may now belong to another file.
        descriptor = int(number)
        is_inherited = os.fstat(descriptor).st_ino == int(inode)
    except (ValueError, OSError):
        is_inherited = False
    if is_inherited:
        os.set_inheritable(descriptor, False)
        # Tells the worker that standard output carries no responses.
        os.write(descriptor, b"\n")
    else:
        descriptor = os.dup(1)
        os.dup2(2, 1)
    return os.fdopen(descriptor, "w", encoding="utf-8")


def _run(handlers: Mapping[str, Callable[[Attempt], object]], attempt: Attempt, loop: EventLoop) -> tuple[int, str]:
    """Return an exit code, as `awa work --help` lists them, and the error."""
    handler = handlers.get(attempt.kind)
    if handler is None:
        return 127, f"this worker has no handler for {attempt.kind}"
    try:
        complete(handler(attempt), loop)
    except GiveUp as error:
        return 198, str(error)
    except (Exception, asyncio.CancelledError) as error:
        _print_traceback()
        return 1, "".join(traceback.format_exception_only(error)).strip()
    return 0, ""


def _refresh_django(loop: EventLoop, *, check: bool) -> None:
    # A failure here is not the job's: at worst, the handler gets the connection's error itself.
    try:
        refresh_connections(loop.run, check=check)
    except Exception:
        _print_traceback()


def _print_traceback() -> None:
    # A handler may have closed the stream.
    with suppress(OSError, ValueError):
        traceback.print_exc()


def _flush_output() -> None:
    """Flush the job's output, which would be lost if the process were killed during a later job."""
    for stream in (sys.stdout, sys.stderr):
        # A handler may have closed or replaced the stream.
        with suppress(OSError, ValueError, AttributeError):
            stream.flush()
