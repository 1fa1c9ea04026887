"""Runs jobs for `awa work --exec .. --reuse`, which hands them over line by line."""

import asyncio
import json
import os
import sys
import traceback
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, Literal, TextIO

from ._complete import EventLoop, complete
from ._django import refresh_connections


@dataclass(frozen=True)
class FailedJob:
    """The job that a failure hook runs for."""

    job: int
    state: Literal["failed", "cancelled"]
    error: str | None
    """Its last error. A cancelled job may have none."""


@dataclass(frozen=True)
class Attempt:
    """One attempt to run a job."""

    job: int
    kind: str
    number: int
    """The attempt number, starting at 1."""
    args: Any
    failed_job: FailedJob | None = None
    """Set if this job is a failure hook."""
    installation: str | None = None
    """The installation's name, if the worker has a list of them. Job ids repeat between installations."""
    # Not a field, so that it is absent from comparisons and `dataclasses.asdict`.
    _result = b""

    def set_result(self, value: object) -> None:
        """Set the job's result: any value that ``json.dumps`` accepts, stored if the handler returns.

        A later call replaces it. A result of more than 64 KiB fails the job permanently.
        """
        text = json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"))
        object.__setattr__(self, "_result", text.encode())

    @property
    def result(self) -> Any:
        """The result that was set, or ``None``. Use it to test a handler."""
        return json.loads(self._result) if self._result else None


class GiveUp(Exception):
    """Raise from a handler to fail the job permanently, even if it has attempts left."""


class RetryAfter(Exception):
    """Raise from a handler to retry the job after ``delay``, if it has attempts left.

    With ``pause_group``, no other job of its group starts during the delay, as an HTTP 429 may require.
    ``pause_queue`` pauses its whole queue in the same way.
    """

    def __init__(
        self, delay: timedelta, message: str = "the handler requested a retry", *, pause_group: bool = False, pause_queue: bool = False
    ) -> None:
        if not isinstance(delay, timedelta):
            raise TypeError(f"the delay must be a timedelta, such as timedelta(seconds=30), not {delay!r}")
        if delay < timedelta(0):
            raise ValueError(f"the delay must not be negative: {delay!r}")
        super().__init__(delay, message)
        self.delay, self.message, self.pause_group, self.pause_queue = delay, message, pause_group, pause_queue

    def __str__(self) -> str:
        return str(self.message)


def work(handlers: Mapping[str, Callable[[Attempt], object]]) -> None:
    """Run jobs one at a time for ``awa work QUEUE --exec 'python3 PROGRAM' --reuse``.

    ``handlers`` maps each job kind to a function or coroutine function. A job completes when its
    handler returns, and is retried if the handler raises. If the handler returns an awaitable or a
    future, its result decides; all awaitables run on one event loop. A generator fails the attempt.
    Delivery is at least once, so handlers must be idempotent. Returns when the worker stops.
    """
    process, result_file = os.getpid(), os.environ.get("AWA_RESULT_FILE")
    with _take_input() as jobs, _take_responses() as responses, closing(EventLoop()) as loop:
        for line in jobs:
            job = json.loads(line)
            if not isinstance(job, dict) or not job.keys() >= {"job", "kind", "attempt", "args"}:
                raise SystemExit("awa.work did not receive a job: run it under `awa work --exec .. --reuse`")
            hook = job.get("failed_job")
            failed = FailedJob(hook["job"], hook["state"], hook["error"]) if hook else None
            attempt = Attempt(job["job"], job["kind"], job["attempt"], job["args"], failed, job.get("installation"))
            _refresh_django(loop, check=True)
            code, error, retry = _run(handlers, attempt, loop)
            _flush_output()
            if os.getpid() != process:
                # The handler forked, and its child returned too. Only the parent may respond.
                os._exit(code)
            if code == 0 and attempt._result:
                code, error = _store_result(result_file, attempt._result)
            _refresh_django(loop, check=False)
            # Unpaired surrogates, as in undecodable file names, are not valid in JSON.
            error = error.encode(errors="backslashreplace").decode()
            responses.write(json.dumps({"job": attempt.job, "exit": code, "error": error, **retry}) + "\n")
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


def _run(
    handlers: Mapping[str, Callable[[Attempt], object]], attempt: Attempt, loop: EventLoop
) -> tuple[int, str, dict[str, object]]:
    """Return an exit code, as `awa work --help` lists them, the error, and the response's fields for a retry."""
    handler = handlers.get(attempt.kind)
    if handler is None:
        return 127, f"this worker has no handler for {attempt.kind}", {}
    try:
        complete(handler(attempt), loop)
    except GiveUp as error:
        return 198, str(error), {}
    except RetryAfter as error:
        pauses = {"pause_group": bool(error.pause_group), "pause_queue": bool(error.pause_queue)}
        return 1, str(error), {"retry_after_s": error.delay.total_seconds(), **pauses}
    except (Exception, asyncio.CancelledError) as error:
        _print_traceback()
        return 1, "".join(traceback.format_exception_only(error)).strip(), {}
    return 0, "", {}


def _store_result(path: str | None, result: bytes) -> tuple[int, str]:
    """Write the result where the worker reads it. Return an exit code and the error."""
    if not path:
        return 1, "cannot store the result without AWA_RESULT_FILE: upgrade `awa work`, and give it a writable TMPDIR"
    try:
        with open(path, "wb") as file:
            file.write(result)
    except OSError as error:
        return 1, f"cannot store the result: {error}"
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
