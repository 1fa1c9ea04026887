"""Runs Django's tasks as handlers, with their context and signals."""

import asyncio
import logging
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from datetime import datetime, timedelta
from functools import partial
from inspect import iscoroutinefunction
from typing import Any

from asgiref.sync import sync_to_async
from django.conf import settings
from django.utils import timezone

from .._attempt import Attempt, GiveUp, Snooze, Unsupported
from .._backoff import use_backoff
from .._checks import InvalidArgument
from .._execution import LOGGER, log_failure
from .._protocol import traceback_with_class
from .._tasks import REGISTRY, Registration, register_kind
from ._copies import differing_copies, has_edited_copies
from ._framework import deliveries, framework_of
from ._options import options_of
from ._results import StoredTask, pack_result, stored_call, task_error, unpack_result

# The worker's limit. It is checked here too, so that `task_finished` reports the outcome that is stored.
_RESULT_BYTES_MAX = 64 << 10
_EPOCH = datetime.fromisoformat("1970-01-01T00:00:00+00:00")

TASKS: dict[str, Any] = {}


def register(task: Any, queues: Iterable[str]) -> None:
    kind = task.module_path
    if kind not in REGISTRY or kind not in TASKS or TASKS[kind].func is not task.func:
        handler = partial(_handle_async, task) if iscoroutinefunction(task.func) else partial(_handle, task)
        register_kind(kind, Registration(kind, handler, set(queues)))
        TASKS[kind] = task
    REGISTRY[kind].queues.add(task.queue_name)
    REGISTRY[kind].deadline = options_of(task).deadline


class _TaskRun:
    """One attempt, as Django's signals and a task's context describe it."""

    def __init__(self, task: Any, attempt: Attempt) -> None:
        self.attempt = attempt
        details = attempt._known()
        if not isinstance(attempt.args, dict):
            raise Unsupported(f"the args of {attempt.kind} must be a JSON object")
        details.names_error_class = True
        use_backoff(attempt, options_of(task).backoff)
        call = stored_call(attempt.job, attempt.args)
        times = _time(details.enqueued_at_us), _time(details.claimed_at_us)
        stored = StoredTask(attempt.job, attempt.queue, call, "RUNNING", *times, None, attempt.number, details.errors)
        self.result = stored.result(task, call["backend"] if call.get("backend") in settings.TASKS else task.backend)
        self.sender = type(self.result.task.get_backend())
        self.framework = framework_of(task)
        self.stored_call = call

    def call(self) -> Any:
        self._check_copies()
        context = [self.framework.context_class(task_result=self.result)] if self.result.task.takes_context else []
        return self.result.task.func(*context, *self.result.args, **self.result.kwargs)

    def _check_copies(self) -> None:
        if not (names := ", ".join(differing_copies(self.result.task, self.stored_call))):
            return
        problem = f"the top-level copy of {names} in the job's args differs from the task's argument"
        if has_edited_copies(self.stored_call):
            raise GiveUp(f'{problem}: retry the job with the same value in "args" or "kwargs"')
        self._warn(f"{problem}. The task receives the argument, but searches, groups and ordering keys use the copy")

    def _warn(self, text: str) -> None:
        logging.getLogger(LOGGER).warning("%s (job %s): %s", self.attempt.kind, self.attempt.job, text)

    def succeed(self, returned: object) -> None:
        """Store the result. Any failure is permanent, because a retry would repeat the task's work."""
        details = self.attempt._known()
        details.check_finished()
        details.has_finished = True
        try:
            stored = pack_result(returned, getattr(self.result, "metadata", None))
            if stored is not None:
                self.attempt.set_result(stored)
            if len(self.attempt._result) > _RESULT_BYTES_MAX:
                raise InvalidArgument(f"its return value exceeds {_RESULT_BYTES_MAX} bytes of JSON")
            self._finish(status=self.framework.statuses["SUCCESSFUL"], _return_value=unpack_result(stored)[0])
        except InvalidArgument as error:
            raise GiveUp(f"{self.attempt.kind} has run, but {error}") from None
        except BaseException as error:
            raise GiveUp(f"{self.attempt.kind} has run, but its result cannot be stored") from error

    def fail(self, error: BaseException) -> bool:
        """Return whether the task has finished, because it will not run again."""
        details = self.attempt._known()
        is_last, stop_error = self.attempt.attempts_left == 0, details.stop_error
        was_interrupted = details.was_interrupted
        if isinstance(error, GiveUp) and not was_interrupted:
            is_final = details.has_finished = True
        # The order matters: `Attempt.is_stopping` counts as a check by the task, which clears `was_interrupted` and delays a later stop.
        elif was_interrupted or (details.is_stopping and self.attempt.is_stopping):
            is_final = stop_error is not None and (is_last or isinstance(stop_error, asyncio.CancelledError))
            error = stop_error or error
        else:
            is_final = details.has_finished = is_last and not isinstance(error, (Snooze, Unsupported))
        if is_final:
            self.result.errors.append(task_error(self.result.task, traceback_with_class(error)))
            self._finish(status=self.framework.statuses["FAILED"])
        if getattr(self.result, "metadata", None):
            self._warn("the metadata of this attempt is not stored, because the attempt did not succeed")
        return is_final

    def _finish(self, **fields: object) -> None:
        for name, value in {**fields, "finished_at": timezone.now()}.items():
            object.__setattr__(self.result, name, value)

    def send(self, name: str) -> None:
        for signal, result in deliveries(name, self.sender, self.result):
            # `send_robust` itself raises if a receiver exits, or if a failing receiver has no `__qualname__`.
            with self.reporting():
                signal.send_robust(self.sender, task_result=result)

    @contextmanager
    def reporting(self) -> Iterator[None]:
        """Log what the block raises, so that reporting an outcome cannot change it."""
        try:
            yield
        except BaseException as error:  # noqa: BLE001
            attempt = self.attempt
            log_failure(logging.ERROR, "could not send a signal", error, attempt.kind, attempt.job, attempt.number)


def _time(microseconds: int | None) -> Any:
    """`awa.testing` sends no times."""
    return timezone.now() if microseconds is None else _EPOCH + timedelta(microseconds=microseconds)


def _handle(task: Any, attempt: Attempt) -> None:
    run = _TaskRun(task, attempt)
    run.send("task_started")
    try:
        run.succeed(run.call())
    except BaseException as error:
        with run.reporting():
            if run.fail(error):
                run.send("task_finished")
        raise
    with run.reporting():
        run.send("task_finished")


async def _handle_async(task: Any, attempt: Attempt) -> None:
    run = _TaskRun(task, attempt)
    # Receivers may use the database, which the event loop's thread must not.
    send = sync_to_async(run.send)
    await send("task_started")
    try:
        run.succeed(await run.call())
    except BaseException as error:
        with run.reporting():
            if run.fail(error):
                await send("task_finished")
        raise
    # The job also completes if a deadline or a shutdown cancels this wait.
    with run.reporting():
        await send("task_finished")
