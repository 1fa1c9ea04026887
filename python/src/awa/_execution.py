"""What happens around each handler, in both protocols: the wrappers run, and a failure is logged and described."""

import asyncio
import logging
from contextlib import AbstractContextManager, ExitStack
from contextvars import copy_context
from functools import partial
from types import TracebackType
from typing import Any

from ._attempt import Attempt, GiveUp, RetryAfter, Snooze, Unsupported
from ._backoff import own_delay
from ._django import share_with_threads
from ._hooks import WRAPPERS
from ._protocol import EXIT_GIVE_UP, Response, print_traceback, response_to, traceback_with_class
from ._queries import OWNER

LOGGER = "awa"


class Execution:
    """A context manager in which an attempt's handler runs."""

    def __init__(self, attempt: Attempt) -> None:
        self._attempt = attempt
        self._wrappers: ExitStack | None = None
        # Failures are logged in the handler's context, where error trackers keep their tags and breadcrumbs.
        self._context = copy_context()

    def __enter__(self) -> None:
        self._context = copy_context()
        if not WRAPPERS:
            return
        with ExitStack() as stack:
            for wrapper in WRAPPERS:
                manager = wrapper(self._attempt)
                if not isinstance(manager, AbstractContextManager):
                    raise TypeError(f"{wrapper!r} needs a `yield`, or must return a context manager")
                manager.__enter__()
                stack.push(partial(_leave_without_suppressing, manager))
            share_with_threads()
            self._wrappers, self._context = stack.pop_all(), copy_context()

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self._context = copy_context()
        if self._wrappers:
            self._wrappers.__exit__(kind, error, at)

    def fail(self, error: BaseException) -> Response:
        """Log what the block raised, and return the response."""
        if report := self._report_of(error):
            self.log(*report, error)
        details, response = self._attempt._details, response_to(error)
        if (delay := own_delay(self._attempt, error, logging.getLogger(LOGGER))) is not None:
            response["backoff_s"] = delay.total_seconds()
        if details and details.names_error_class and not isinstance(error, (Snooze, Unsupported)):
            # Hooks and callers compare the error's own text, so the class goes beside it.
            detail = traceback_with_class(error)
            if detail != response["error"]:
                response["error_detail"] = detail
            if details.has_finished and details.is_stopping:
                # The stop has reached only the signal's receivers. With another code, the worker could release the job.
                response["exit"] = EXIT_GIVE_UP
        return response

    def _report_of(self, error: BaseException) -> tuple[int, str] | None:
        attempt = self._attempt
        if isinstance(error, Snooze):
            return None
        if isinstance(error, Unsupported):
            return logging.WARNING, "was deferred"
        details = attempt._details
        if details and details.is_stopping and not details.has_finished and (details.was_interrupted or not isinstance(error, GiveUp)):
            # A missed deadline is logged already, and other stops are not failures.
            return None if isinstance(error, asyncio.CancelledError) else (logging.WARNING, "was stopped")
        if isinstance(error, RetryAfter) and (details is None or attempt.attempts_left):
            return logging.WARNING, "asked for a retry"
        return logging.ERROR, "failed"

    def log(self, level: int, what: str, error: BaseException) -> None:
        attempt = self._attempt
        context = self._context.copy()
        # A log handler may write to the database after the attempt is over.
        context.run(OWNER.set, None)
        context.run(log_failure, level, what, error, attempt.kind, attempt.job, attempt.number)


def _leave_without_suppressing(manager: AbstractContextManager[object], *raised: Any) -> None:
    manager.__exit__(*raised)


def log_failure(level: int, what: str, error: BaseException, kind: str, job: int, attempt: int) -> None:
    extra = {"awa_kind": kind, "awa_job": job, "awa_attempt": attempt}
    try:
        # Created only now, because `dictConfig` disables the loggers that exist when it is called.
        logger = logging.getLogger(LOGGER)
        logger.log(level, "%s %s (job %s, attempt %s)", kind, what, job, attempt, exc_info=error, extra=extra)
    except Exception:
        # A broken handler or filter must not change the job's outcome.
        print_traceback()
