"""A backend for Django's tasks framework: ``django.tasks``, or its backport ``django_tasks``."""

from __future__ import annotations

import json
import re
import secrets
from collections.abc import Mapping, Sequence
from datetime import datetime
from importlib import import_module
from importlib.util import find_spec
from inspect import iscoroutinefunction
from typing import Any

from asgiref.sync import sync_to_async
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.db import connections
from django.utils import timezone

from ._attempt import Attempt, GiveUp, Snooze, Unsupported
from ._checks import InvalidArgument
from ._codec import encode
from ._drivers import Rows
from ._protocol import traceback_of
from ._run import Query, call
from ._schema import Job, Schema
from ._tasks import REGISTRY, Registration, register_kind

__all__ = ["Backend"]

_IS_BACKPORT = "django_tasks" in settings.INSTALLED_APPS or not find_spec("django.tasks")
_base, _backends, _signals, _exceptions = (
    import_module(f"{'django_tasks' if _IS_BACKPORT else 'django.tasks'}.{name}")
    for name in ("base", "backends.base", "signals", "exceptions")
)
_Status = _base.TaskResultStatus
_STATUSES = {"running": "RUNNING", "completed": "SUCCESSFUL", "failed": "FAILED", "cancelled": "FAILED"}
_OPTIONS = {"database": "default", "schema": "awa", "max_attempts": 25}
# One statement, so that a job which finishes meanwhile is in exactly one of the views.
_FIND = """
select j.state::text, j.queue, j.kind, j.args::text, j.attempt, (j.payload -> 'errors')::text,
       j.created_at, j.attempted_at, j.finalized_at,
       (select p.value::text from {schema}.promises p
         where p.job_id = {job}::bigint and p.name = '' and p.outcome = 'completed')
  from (select state, queue, kind, args, attempt, payload, created_at, attempted_at, null as finalized_at
          from {schema}.live_jobs where job_id = {job}::bigint
         union all
        select state, queue, kind, args, attempt, payload, created_at, attempted_at, finalized_at
          from {schema}.terminal_jobs where job_id = {job}::bigint) as j
"""
_TASKS: dict[str, Any] = {}


class Backend(_backends.BaseTaskBackend):  # type: ignore[misc, name-defined]
    """Enqueues tasks in the current transaction. ``OPTIONS`` are ``database``, ``schema`` and ``max_attempts``."""

    supports_defer = supports_async_task = supports_get_result = supports_priority = True

    def __init__(self, alias: str, params: dict[str, Any]) -> None:
        super().__init__(alias, params)
        options = {**_OPTIONS, **params.get("OPTIONS", {})}
        if unknown := options.keys() - _OPTIONS.keys():
            raise ImproperlyConfigured(f"TASKS[{alias!r}] has the option {min(unknown)}: use {', '.join(_OPTIONS)}")
        self._database, self._max_attempts = options["database"], options["max_attempts"]
        self._schema = Schema(options["schema"])

    def validate_task(self, task: Any) -> None:
        """Django calls this for each task that is defined, which makes the task known to the worker."""
        super().validate_task(task)
        kind = task.module_path
        if kind not in _TASKS or _TASKS[kind].func is not task.func:
            _TASKS[kind] = task
            handler = _handle_async if iscoroutinefunction(task.func) else _handle
            register_kind(kind, Registration(kind, handler, set(self.queues)))
        REGISTRY[kind].queues.add(task.queue_name)

    def enqueue(self, task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        self.validate_task(task)
        call = {
            "args": encode(args, Any, "args"),
            "kwargs": {name: encode(value, Any, name) for name, value in kwargs.items()},
            "priority": task.priority,
            # Applications show result ids to their users, who must not be able to guess others.
            "secret": secrets.token_hex(16),
        }
        run_at = task.run_after
        job = Job(
            task.queue_name,
            task.module_path,
            call,
            priority=1 if task.priority > 0 else 2 if task.priority == 0 else 3 if task.priority >= -50 else 4,
            run_at=timezone.make_aware(run_at) if run_at and timezone.is_naive(run_at) else run_at,
            max_attempts=self._max_attempts,
        )
        [enqueued] = self._schema.enqueue_many(connections[self._database], [job])
        result = _result(task, enqueued.id, call, status=_Status.READY, enqueued_at=timezone.now())
        _signals.task_enqueued.send(type(self), task_result=result)
        return result

    def get_result(self, result_id: str) -> Any:
        match = re.fullmatch(r"([0-9]{1,18})-([0-9a-f]{32})", str(result_id))
        for row in self._find(connections[self._database], int(match[1])) if match else ():
            state, queue, kind, args, attempts, errors, created_at, attempted_at, finalized_at, value = row
            call = json.loads(args or "null")
            if not match or not isinstance(call, dict) or not secrets.compare_digest(str(call.get("secret")), match[2]):
                break
            task = _TASKS.get(kind) or getattr(import_module(kind.rpartition(".")[0]), kind.rpartition(".")[2])
            result = _result(
                task.using(queue_name=queue, priority=call["priority"], backend=self.alias),
                int(match[1]),
                call,
                status=_Status[_STATUSES.get(state, "READY")],
                enqueued_at=_local(created_at),
                started_at=_local(attempted_at),
                last_attempted_at=_local(attempted_at),
                finished_at=_local(finalized_at),
                errors=[_error(entry.get("error", "")) for entry in json.loads(errors or "[]")],
                worker_ids=["awa"] * attempts,
            )
            object.__setattr__(result, "_return_value", json.loads(value or "null"))
            return result
        raise _exceptions.TaskResultDoesNotExist(result_id)

    @call
    def _find(self, job: int) -> Query[Rows]:
        return Query(self._schema._statement(_FIND, job=job), lambda rows: rows)


def _local(time: datetime | None) -> datetime | None:
    return timezone.make_naive(time) if time and not settings.USE_TZ and timezone.is_aware(time) else time


def _result(task: Any, job: int, call: Mapping[str, Any], **known: object) -> Any:
    unknown = dict.fromkeys(["enqueued_at", "started_at", "finished_at", "last_attempted_at"])
    fields = {**unknown, "errors": [], "worker_ids": [], "args": call["args"], "kwargs": call["kwargs"], **known}
    return _base.TaskResult(task=task, id=f"{job}-{call['secret']}", backend=task.backend, **fields)


def _error(text: str) -> Any:
    """An error that is no traceback, such as a missed deadline, counts as a plain ``Exception``."""
    names = re.findall(r"^  .*\n([A-Za-z_][\w.]*)(?::|$)", text, re.MULTILINE)
    name = names[-1] if names else "Exception"
    return _base.TaskError(exception_class_path=name if "." in name else f"builtins.{name}", traceback=text)


class _Execution:
    """One attempt, as Django's signals and a task's context describe it."""

    def __init__(self, attempt: Attempt) -> None:
        self.attempt, self.task, call, now = attempt, _TASKS[attempt.kind], attempt.args, timezone.now()
        if not isinstance(call, dict) or not call.keys() >= {"args", "kwargs", "secret"}:
            raise Unsupported(f"this job of {attempt.kind} was not enqueued through Django's tasks framework")
        times = {"started_at": now, "last_attempted_at": now}
        workers = ["awa"] * attempt.number
        self.result = _result(self.task, attempt.job, call, status=_Status.RUNNING, worker_ids=workers, **times)

    def call(self) -> Any:
        context = [_base.TaskContext(task_result=self.result)] if self.task.takes_context else []
        return self.task.func(*context, *self.result.args, **self.result.kwargs)

    def succeed(self, returned: object) -> None:
        try:
            value = encode(returned, Any, "the return value")
        except InvalidArgument as error:
            raise GiveUp(f"{self.attempt.kind} has run, but {error}") from None
        if value is not None:
            self.attempt.set_result(value)
        self._finish(status=_Status.SUCCESSFUL, _return_value=value)

    def fail(self, error: Exception) -> bool:
        """Return whether the task has finished, because it will not be retried."""
        if isinstance(error, Snooze) or (self.attempt.attempts_left > 0 and not isinstance(error, GiveUp)):
            return False
        path = f"{type(error).__module__}.{type(error).__qualname__}"
        self._finish(
            status=_Status.FAILED, errors=[_base.TaskError(exception_class_path=path, traceback=traceback_of(error))]
        )
        return True

    def _finish(self, **fields: object) -> None:
        for name, value in {**fields, "finished_at": timezone.now()}.items():
            object.__setattr__(self.result, name, value)

    def send(self, signal: Any) -> None:
        # A receiver's error is logged, and must not make the task run again.
        signal.send_robust(Backend, task_result=self.result)


def _handle(attempt: Attempt) -> None:
    execution = _Execution(attempt)
    execution.send(_signals.task_started)
    try:
        execution.succeed(execution.call())
    except Exception as error:
        if execution.fail(error):
            execution.send(_signals.task_finished)
        raise
    execution.send(_signals.task_finished)


async def _handle_async(attempt: Attempt) -> None:
    execution = _Execution(attempt)
    # Receivers may use the database, which the event loop's thread must not.
    send = sync_to_async(execution.send)
    await send(_signals.task_started)
    try:
        execution.succeed(await execution.call())
    except Exception as error:
        if execution.fail(error):
            await send(_signals.task_finished)
        raise
    await send(_signals.task_finished)
