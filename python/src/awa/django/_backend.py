"""The backend for Django's tasks framework."""

import json
import re
import secrets
import warnings
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from typing import Any

from django.apps import apps
from django.db import DEFAULT_DB_ALIAS, connections, transaction
from django.utils import timezone
from django.utils.functional import SimpleLazyObject

from .._attempt import CURRENT
from .._drivers import Rows
from .._enqueue_hooks import with_hooks_run
from .._parameters import signature_of
from .._run import Query, call
from .._schema import Enqueued, Job, Schema
from ._discovery import import_task
from ._framework import PRIMARY, calling_framework, deliveries, framework_of, joint_error
from ._handlers import TASKS, register
from ._options import key_of, options_of
from ._results import StoredTask, call_of, changed, meaning_of, pack, stored_call
from ._settings import backend_settings

_STATUSES = {"running": "RUNNING", "completed": "SUCCESSFUL", "failed": "FAILED", "cancelled": "FAILED"}
_LOAD = """
select kind, queue, args::text, state, created_at, attempted_at, finalized_at, attempt, (payload -> 'errors')::text,
       result::text
  from {schema}.load_job({job}::bigint)
"""


class Backend(PRIMARY.backend_class):  # type: ignore[misc, name-defined]
    """Enqueues tasks in the current transaction. ``OPTIONS`` are ``database``, ``schema`` and ``max_attempts``."""

    __module__ = "awa.django"
    task_class: type
    supports_defer = supports_async_task = supports_get_result = supports_priority = True

    def __init__(self, alias: str, params: dict[str, Any]) -> None:
        super().__init__(alias, params)
        self._settings = backend_settings(alias, params)
        self._schema = Schema(self._settings.schema)
        self._enqueue_on_commit = bool(params.get("ENQUEUE_ON_COMMIT", True))
        self._framework = calling_framework()
        # A subclass may have a task class of its own.
        if self.task_class is PRIMARY.task_class:
            self.task_class = self._framework.task_class

    def validate_task(self, task: Any) -> None:
        """Django calls this for each task that is defined, which makes the task known to the worker."""
        try:
            # Django documents a timedelta, but its own check accepts only a datetime.
            super().validate_task(changed(task, run_after=None) if isinstance(task.run_after, timedelta) else task)
        except PRIMARY.invalid_task as error:
            raise _invalid(task, str(error)) from None
        if options_of(task).schedule is not None:
            _check_schedule(task)
        register(task, self.queues)

    def enqueue(self, task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        self.validate_task(task)
        run_at = task.run_after
        run_at = datetime.now().astimezone() + run_at if isinstance(run_at, timedelta) else run_at
        run_at = timezone.make_aware(run_at) if run_at and timezone.is_naive(run_at) else run_at
        call = call_of(task, args, kwargs, run_at)
        key = key_of(task, args, kwargs)
        job = replace(self._job(task), args=call, key=key, run_at=run_at)
        if self._waits_for_commit(task) and self._settings.database != DEFAULT_DB_ALIAS:
            return _on_commit(with_hooks_run(job, partial(self._store, task, job)))
        return self._store(task, job)

    def _waits_for_commit(self, task: Any) -> bool:
        """Whether ``enqueue_on_commit``, which only django-tasks 0.9 has, applies to this call."""
        own = getattr(task, "enqueue_on_commit", False)
        return bool((self._enqueue_on_commit if own is None else own) and connections[DEFAULT_DB_ALIAS].in_atomic_block)

    def _store(self, task: Any, job: Job) -> Any:
        connection = connections[self._settings.database]
        enqueued = self._enqueue_job(connection, task, job)
        if enqueued.outcome == "exists" and (holder := self._load(connection, enqueued.id)):
            return holder[1].result(task, self.alias)
        stored = StoredTask(enqueued.id, task.queue_name, stored_call(enqueued.id, job.args), "READY", timezone.now())
        result = stored.result(task, self.alias)
        object.__setattr__(result, "task", task)
        if enqueued.outcome == "new":
            if self._waits_for_commit(task):
                transaction.on_commit(partial(self._send_enqueued, result))
            else:
                self._send_enqueued(result)
        return result

    def _send_enqueued(self, result: Any) -> None:
        for signal, converted in deliveries("task_enqueued", type(self), result):
            signal.send(type(self), task_result=converted)

    def get_result(self, result_id: str) -> Any:
        match = re.fullmatch(r"([0-9]{1,18})-([0-9a-f]{32})", str(result_id))
        if match and (found := self._load(connections[self._settings.database], int(match[1]))):
            kind, stored = found
            if secrets.compare_digest(str(stored.call["secret"]).encode(), match[2].encode()):
                current = kind if kind in TASKS else import_task(kind)
                if current in TASKS:
                    return stored.result(TASKS[current], self.alias)
        raise joint_error(self._framework.missing_result, PRIMARY.missing_result)(result_id)

    def save_metadata(self, result_id: str, metadata: dict[str, Any]) -> None:
        """Validate the running task's metadata, which is stored with its result. Only django-tasks 0.11 calls this."""
        attempt = CURRENT.get(None)
        if attempt is None or not result_id.startswith(f"{attempt.job}-"):
            raise NotImplementedError("with Awa, only the running task can change its metadata: use context.metadata")
        pack(metadata, "the metadata")
        warnings.warn("Awa stores a task's metadata only when the task succeeds", RuntimeWarning, stacklevel=3)

    async def asave_metadata(self, result_id: str, metadata: dict[str, Any]) -> None:
        self.save_metadata(result_id, metadata)

    def _job(self, task: Any) -> Job:
        """Return the job that calls a task without arguments."""
        own = options_of(task)
        return Job(
            task.queue_name,
            task.module_path,
            priority=1 if task.priority > 0 else 2 if task.priority == 0 else 3 if task.priority >= -50 else 4,
            max_attempts=self._settings.max_attempts if own.max_attempts is None else own.max_attempts,
            deadline=own.deadline,
            expires_in=own.expires_in,
            until=own.until,
            period=own.period,
        )

    @call
    def _enqueue_job(self, task: Any, job: Job) -> Query[Enqueued]:
        return self._schema._enqueue_one(job, meaning=partial(meaning_of, task))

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


def _on_commit(store: Callable[[], Any]) -> Any:
    """Enqueue once the default database commits. The result is lazy, because its id contains the job's id."""
    results: list[Any] = []
    transaction.on_commit(lambda: results.append(store()))

    def result() -> Any:
        if not results:
            raise transaction.TransactionManagementError(
                "this task is enqueued in another database when the transaction commits: "
                "read its result after the commit, or set enqueue_on_commit=False"
            )
        return results[0]

    return SimpleLazyObject(result)


def _invalid(task: Any, message: str) -> Exception:
    return joint_error(framework_of(task).invalid_task, PRIMARY.invalid_task)(message)


def _check_schedule(task: Any) -> None:
    if apps.apps_ready and not apps.is_installed("awa.django"):
        raise _invalid(task, f'{task.module_path} has a schedule, which needs "awa.django" in INSTALLED_APPS')
    try:
        signature_of(task.func).bind(*[None] * task.takes_context)
    except TypeError as error:
        raise _invalid(task, f"{task.module_path} has a schedule, which passes no arguments: {error}") from None
