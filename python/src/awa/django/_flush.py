"""Deletes the jobs of a project's tasks, with their unique keys. Other programs may share the schema, and keep theirs."""

from typing import Any

from django.db import connections

from .._drivers import Json
from .._enqueue_hooks import separating_values
from .._run import Query, _run
from .._schema import Job, Schema
from .._tasks import REGISTRY
from ._discovery import import_task, import_tasks
from ._run_command import run_command
from ._settings import BackendSettings

_IS_INSTALLED = "select from pg_catalog.pg_views where schemaname = {name}::name and viewname = 'live_jobs'"
_KINDS = "select queue, kind from {schema}.live_jobs union select queue, kind from {schema}.terminal_jobs"
_OWN = """ as job where exists (
  select from unnest({queues}::text[], {kinds}::text[], {tenants}::jsonb[]) as own (queue, kind, tenant)
   where own.queue = job.queue and own.kind = job.kind and coalesce(job.payload -> 'metadata', jsonb_build_object()) @> own.tenant)"""
_LIVE = "select job_id from {schema}.live_jobs" + _OWN
_TERMINAL = "select job_id from {schema}.terminal_jobs" + _OWN
_REQUEST_CANCELLATIONS = f"select {{schema}}.cancel(job_id) from ({_LIVE}) as live"
_FREE_KEYS = f"delete from {{schema}}.job_keys where job_id in ({_LIVE} union all {_TERMINAL}) returning job_id"
_DELETE = f"select {{schema}}.delete_finished(job_id) from ({_TERMINAL}) as finished"
# Keeps a command line short.
_IDS_PER_COMMAND = 5000


class OwnJobs:
    """The stored jobs that have the kind of one of the project's tasks, in one of its queues.

    With ``of_tenant``, only those that the enqueue hooks have marked as the current tenant's.
    """

    def __init__(self, backend: BackendSettings, *, of_tenant: bool) -> None:
        self._of_tenant = of_tenant
        self._backend = backend
        self._connection = connections[backend.database]
        self._own: dict[str, list[object]] = {}

    def delete(self) -> None:
        if not self._rows(_IS_INSTALLED, name=self._backend.schema) or not self._find():
            return
        if self._connection.in_atomic_block:
            # The command's connection could neither see this transaction's jobs nor roll back with it.
            self._rows(_REQUEST_CANCELLATIONS, **self._own)
        elif self._cancel():
            # A cancellation may have enqueued a failure hook.
            self._find()
            self._cancel()
        self._rows(_FREE_KEYS, **self._own)
        self._rows(_DELETE, **self._own)

    def _find(self) -> bool:
        stored = self._rows(_KINDS)
        if any(not self._is_own(queue, kind) for queue, kind in stored):
            import_tasks()
        own = [(queue, kind) for queue, kind in stored if self._is_own(queue, kind if kind in REGISTRY else import_task(kind))]
        tenants = {it: separating_values(Job(*it)) if self._of_tenant else {} for it in own}
        # Without such a hook, all tenants share the jobs and their keys.
        own = [it for it in own if tenants[it] or not self._of_tenant]
        self._own = {"queues": [queue for queue, _ in own], "kinds": [kind for _, kind in own], "tenants": [Json(tenants[it]) for it in own]}
        return bool(own)

    def _is_own(self, queue: str, kind: str | None) -> bool:
        queues = {*self._backend.queues, *(it for registration in REGISTRY.values() for it in registration.queues)}
        return kind in REGISTRY and queue in queues

    def _cancel(self) -> bool:
        """Return whether there were unfinished jobs."""
        jobs = [str(job) for [job] in self._rows(_LIVE, **self._own)]
        for start in range(0, len(jobs), _IDS_PER_COMMAND):
            # 3 and 4 mean that jobs have finished meanwhile.
            run_command(self._backend, "cancel", "--grace-s=0", *jobs[start : start + _IDS_PER_COMMAND], accepted=(0, 3, 4))
        return bool(jobs)

    def _rows(self, query: str, **parameters: object) -> list[tuple[Any, ...]]:
        # The check of a writing statement's commit would need it to be a subquery.
        return _run(self._connection, Query(Schema(self._backend.schema)._reading(query, **parameters), list))
