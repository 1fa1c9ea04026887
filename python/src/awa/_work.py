"""Runs jobs one at a time for `awa work --exec .. --reuse`, which hands them over line by line."""

import asyncio
import json
import os
from collections.abc import Callable, Mapping
from contextlib import closing
from contextvars import copy_context
from typing import TextIO

from . import _django
from ._attempt import CURRENT, Attempt, Handler, attempt_of
from ._complete import EventLoop, complete
from ._execution import Execution
from ._hooks import lifespans
from ._protocol import Response, flush_output, handler_of, json_of, take_input, take_response_descriptor
from ._serve import Program, is_handshake_requested, serve


def work(handlers: Mapping[str, Callable[[Attempt], object]]) -> None:
    """Run jobs for ``awa work QUEUE --exec 'python3 PROGRAM' --reuse``.

    ``handlers`` maps each job kind to a function or coroutine function. A job completes when its
    handler returns, and is retried if the handler raises. If the handler returns an awaitable or a
    future, its result decides; all awaitables run on one event loop. A generator fails the attempt.
    Delivery is at least once, so handlers must be idempotent. Returns when the worker stops.

    Jobs run one at a time. With ``--handshake`` they run concurrently, and synchronous handlers on threads.
    """
    if not isinstance(handlers, Mapping) and not hasattr(handlers, "get"):
        raise TypeError(f"handlers must map job kinds to functions, not be {handlers!r}")
    if is_handshake_requested():
        serve(Program(handlers))
        return
    _django.watch_connections()
    process, result_file = os.getpid(), os.environ.get("AWA_RESULT_FILE")
    with (
        open(take_input(), encoding="utf-8") as jobs,
        _take_responses() as responses,
        closing(EventLoop()) as loop,
        lifespans(loop),
    ):
        for line in jobs:
            job = json.loads(line)
            if not isinstance(job, dict) or not job.keys() >= {"job", "kind", "attempt", "args"}:
                raise SystemExit("awa.work did not receive a job: run it under `awa work --exec .. --reuse`")
            attempt = attempt_of(job)
            context = copy_context()
            _django.watch_connections()
            context.run(_django.begin_job)
            failure = context.run(_run, handlers, attempt, loop)
            flush_output()
            if os.getpid() != process:
                # The handler forked, and its child returned too. Only the parent may respond.
                os._exit(int(str(failure["exit"])) if failure else 0)
            response = failure or _store_result(result_file, attempt._result)
            context.run(_django.end_job)
            responses.write(json_of({"job": attempt.job, **response}) + "\n")
            responses.flush()


def _take_responses() -> TextIO:
    """Open the response descriptor if there is one. Otherwise take over standard output."""
    descriptor = take_response_descriptor()
    if descriptor is None:
        descriptor = os.dup(1)
        os.dup2(2, 1)
    else:
        # Tells the worker that standard output carries no responses.
        os.write(descriptor, b"\n")
    return os.fdopen(descriptor, "w", encoding="utf-8")


def _run(handlers: Mapping[str, Handler], attempt: Attempt, loop: EventLoop) -> Response | None:
    """Return the response if the job did not succeed."""
    CURRENT.set(attempt)
    execution = Execution(attempt)
    try:
        with execution:
            complete(handler_of(handlers, attempt.kind)(attempt), loop)
    except (Exception, asyncio.CancelledError) as error:
        return execution.fail(error)
    return None


def _store_result(path: str | None, result: bytes) -> Response:
    """Write the result, if there is one, where the worker reads it."""
    if result and not path:
        advice = "upgrade `awa work`, and give it a writable TMPDIR"
        return {"exit": 1, "error": f"cannot store the result without AWA_RESULT_FILE: {advice}"}
    if result and path:
        try:
            with open(path, "wb") as file:
                file.write(result)
        except OSError as error:
            return {"exit": 1, "error": f"cannot store the result: {error}"}
    return {"exit": 0, "error": ""}
