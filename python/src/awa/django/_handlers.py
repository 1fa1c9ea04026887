"""Runs Django's tasks as handlers, with their context and signals."""

import asyncio
from collections.abc import Iterable
from datetime import datetime, timedelta
from inspect import iscoroutinefunction
from typing import Any

from asgiref.sync import sync_to_async
from django.conf import settings
from django.utils import timezone

from .._attempt import Attempt, GiveUp, Snooze, Unsupported
from .._checks import InvalidArgument
from .._protocol import traceback_with_class
from .._tasks import REGISTRY, Registration, register_kind
from ._framework import base, signals
from ._options import options_of
from ._results import StoredTask, pack, stored_call, task_error, unpack

# The worker's limit. It is checked here too, so that `task_finished` reports the outcome that is stored.
_RESULT_BYTES_MAX = 64 << 10
_EPOCH = datetime.fromisoformat("1970-01-01T00:00:00+00:00")

TASKS: dict[str, Any] = {}


def register(task: Any, queues: Iterable[str]) -> None:
    kind = task.module_path
    if kind not in REGISTRY or kind not in TASKS or TASKS[kind].func is not task.func:
        handler = _handle_async if iscoroutinefunction(task.func) else _handle
        register_kind(kind, Registration(kind, handler, set(queues)))
        TASKS[kind] = task
    REGISTRY[kind].queues.add(task.queue_name)
    REGISTRY[kind].deadline = options_of(task).deadline


class _TaskRun:
    """One attempt, as Django's signals and a task's context describe it."""

    def __init__(self, attempt: Attempt) -> None:
        self.attempt, task, details = attempt, TASKS[attempt.kind], attempt._known()
        if not isinstance(attempt.args, dict):
            raise Unsupported(f"the args of {attempt.kind} must be a JSON object")
        details.names_error_class = True
        call = stored_call(attempt.job, attempt.args)
        times = _time(details.enqueued_at_us), _time(details.claimed_at_us)
        stored = StoredTask(attempt.job, attempt.queue, call, "RUNNING", *times, None, attempt.number, details.errors)
        self.result = stored.result(task, call["backend"] if call.get("backend") in settings.TASKS else task.backend)
        self.sender = type(self.result.task.get_backend())

    def call(self) -> Any:
        context = [base.TaskContext(task_result=self.result)] if self.result.task.takes_context else []
        return self.result.task.func(*context, *self.result.args, **self.result.kwargs)

    def succeed(self, returned: object) -> None:
        try:
            value = pack(returned, "the return value")
        except InvalidArgument as error:
            raise GiveUp(f"{self.attempt.kind} has run, but {error}") from None
        if value is not None:
            self.attempt.set_result(value)
        if len(self.attempt._result) > _RESULT_BYTES_MAX:
            raise GiveUp(f"{self.attempt.kind} has run, but its return value exceeds {_RESULT_BYTES_MAX} bytes of JSON")
        self._finish(status=base.TaskResultStatus.SUCCESSFUL, _return_value=unpack(value))

    def fail(self, error: BaseException) -> bool:
        """Return whether the task has finished, because it will not run again."""
        is_last, stop_error = self.attempt.attempts_left == 0, self.attempt._known().stop_error
        if isinstance(error, GiveUp):
            is_final = True
        elif self.attempt.is_stopping:
            is_final = stop_error is not None and (is_last or isinstance(stop_error, asyncio.CancelledError))
            error = stop_error or error
        else:
            is_final = is_last and not isinstance(error, Snooze)
        if is_final:
            self.result.errors.append(task_error(traceback_with_class(error)))
            self._finish(status=base.TaskResultStatus.FAILED)
        return is_final

    def _finish(self, **fields: object) -> None:
        for name, value in {**fields, "finished_at": timezone.now()}.items():
            object.__setattr__(self.result, name, value)

    def send(self, signal: Any) -> None:
        # A receiver's error is logged, and must not make the task run again.
        signal.send_robust(self.sender, task_result=self.result)


def _time(microseconds: int | None) -> Any:
    """Neither an older worker nor `awa.testing` sends times."""
    return timezone.now() if microseconds is None else _EPOCH + timedelta(microseconds=microseconds)


def _handle(attempt: Attempt) -> None:
    run = _TaskRun(attempt)
    run.send(signals.task_started)
    try:
        run.succeed(run.call())
    except BaseException as error:
        if run.fail(error):
            run.send(signals.task_finished)
        raise
    run.send(signals.task_finished)


async def _handle_async(attempt: Attempt) -> None:
    run = _TaskRun(attempt)
    # Receivers may use the database, which the event loop's thread must not.
    send = sync_to_async(run.send)
    await send(signals.task_started)
    try:
        run.succeed(await run.call())
    except BaseException as error:
        if run.fail(error):
            await send(signals.task_finished)
        raise
    await send(signals.task_finished)
