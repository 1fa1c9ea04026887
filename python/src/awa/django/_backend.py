"""The backend for Django's tasks framework."""

import json
import re
import secrets
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

from django.apps import apps
from django.db import connections
from django.utils import timezone

from .._drivers import Rows
from .._run import Query, call
from .._schema import Job, Schema
from ._discovery import import_task
from ._framework import backends, exceptions, signals
from ._handlers import TASKS, register
from ._options import arguments_of, options_of
from ._results import StoredTask, call_of, changed, stored_call
from ._settings import backend_settings

_STATUSES = {"running": "RUNNING", "completed": "SUCCESSFUL", "failed": "FAILED", "cancelled": "FAILED"}
_LOAD = """
select kind, queue, args::text, state, created_at, attempted_at, finalized_at, attempt, (payload -> 'errors')::text,
       result::text
  from {schema}.load_job({job}::bigint)
"""


class Backend(backends.BaseTaskBackend):  # type: ignore[misc, name-defined]
    """Enqueues tasks in the current transaction. ``OPTIONS`` are ``database``, ``schema`` and ``max_attempts``."""

    __module__ = "awa.django"
    supports_defer = supports_async_task = supports_get_result = supports_priority = True

    def __init__(self, alias: str, params: dict[str, Any]) -> None:
        super().__init__(alias, params)
        self._settings = backend_settings(alias, params)
        self._schema = Schema(self._settings.schema)

    def validate_task(self, task: Any) -> None:
        """Django calls this for each task that is defined, which makes the task known to the worker."""
        # Django documents a timedelta, but its own check accepts only a datetime.
        super().validate_task(changed(task, run_after=None) if isinstance(task.run_after, timedelta) else task)
        if options_of(task).schedule is not None:
            _check_schedule(task)
        register(task, self.queues)

    def enqueue(self, task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        self.validate_task(task)
        connection, key = connections[self._settings.database], options_of(task).key
        run_at = task.run_after
        run_at = datetime.now().astimezone() + run_at if isinstance(run_at, timedelta) else run_at
        run_at = timezone.make_aware(run_at) if run_at and timezone.is_naive(run_at) else run_at
        call = call_of(task, args, kwargs, run_at)
        key = key and key.format_map(arguments_of(task, args, kwargs))
        [enqueued] = self._schema.enqueue_many(connection, [replace(self._job(task), args=call, key=key, run_at=run_at)])
        if enqueued.outcome == "exists" and (holder := self._load(connection, enqueued.id)):
            return holder[1].result(task, self.alias)
        result = StoredTask(enqueued.id, task.queue_name, call, "READY", timezone.now()).result(task, self.alias)
        object.__setattr__(result, "task", task)
        if enqueued.outcome == "new":
            signals.task_enqueued.send(type(self), task_result=result)
        return result

    def get_result(self, result_id: str) -> Any:
        match = re.fullmatch(r"([0-9]{1,18})-([0-9a-f]{32})", str(result_id))
        if match and (found := self._load(connections[self._settings.database], int(match[1]))):
            kind, stored = found
            if secrets.compare_digest(str(stored.call["secret"]).encode(), match[2].encode()):
                if kind not in TASKS:
                    import_task(kind)
                if kind in TASKS:
                    return stored.result(TASKS[kind], self.alias)
        raise exceptions.TaskResultDoesNotExist(result_id)

    def _job(self, task: Any) -> Job:
        """Return the job that calls a task without arguments."""
        own = options_of(task)
        return Job(
            task.queue_name,
            task.module_path,
            priority=1 if task.priority > 0 else 2 if task.priority == 0 else 3 if task.priority >= -50 else 4,
            max_attempts=self._settings.max_attempts if own.max_attempts is None else own.max_attempts,
            deadline=own.deadline,
            until=own.until,
            period=own.period,
        )

    @call
    def _load(self, job: int) -> Query[tuple[str, StoredTask] | None]:
        """Read a job's kind and the rest of it."""

        def read(rows: Rows) -> tuple[str, StoredTask] | None:
            for kind, queue, args, state, created_at, attempted_at, finalized_at, attempts, errors, value in rows:
                if isinstance(args := json.loads(args or "null"), dict):
                    times, status = (created_at, attempted_at, finalized_at), _STATUSES.get(state, "READY")
                    outcomes = json.loads(errors or "[]"), json.loads(value or "null")
                    return kind, StoredTask(job, queue, stored_call(job, args), status, *times, attempts, *outcomes)
            return None

        return Query(self._schema._reading(_LOAD, job=job), read)


def _check_schedule(task: Any) -> None:
    invalid = getattr(exceptions, "InvalidTask", None) or exceptions.InvalidTaskError
    if apps.apps_ready and not apps.is_installed("awa.django"):
        raise invalid(f'{task.module_path} has a schedule, which needs "awa.django" in INSTALLED_APPS')
    try:
        arguments_of(task, (), {})
    except TypeError as error:
        raise invalid(f"{task.module_path} has a schedule, which passes no arguments: {error}") from None
