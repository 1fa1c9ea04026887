"""Stores the schedules of a project's tasks."""

from collections.abc import Iterator
from dataclasses import replace

from django.conf import settings
from django.db import connections

from .._drivers import django_transaction
from .._schedules import Schedule
from .._schema import Schema
from .._tasks import REGISTRY
from ._discovery import import_task, is_tolerated
from ._options import options_of
from ._settings import BackendSettings, backends


def store_schedules(backend: BackendSettings) -> list[str]:
    """Make the stored schedules equal to those of the tasks, and describe the changes."""
    connection = connections[backend.database]
    stored = {it.kind: it for it in Schema(backend.schema).schedules(connection) if it.name == f"django:{it.kind}"}
    notes = []
    paused = {}
    # Imports precede the transaction, which a failed query in a module would abort.
    for kind, schedule in list(stored.items()):
        try:
            current = import_task(kind)
        except BaseException as error:
            if not is_tolerated(kind.rpartition(".")[0], error):
                raise
            del stored[kind]
            notes.append(f"Kept the schedule of {kind}, which cannot be imported: {error!r}")
            continue
        if current and current not in stored and schedule.state == "paused":
            paused[current] = kind
    with django_transaction(connection):
        return [*notes, *_replace(backend, stored, paused)]


def _replace(backend: BackendSettings, stored: dict[str, Schedule], paused: dict[str, str]) -> Iterator[str]:
    """``paused`` has the old kinds of moved tasks with paused schedules, which a new name would resume."""
    from ._handlers import TASKS

    schema = Schema(backend.schema)
    connection = connections[backend.database]
    zone = settings.TIME_ZONE or "UTC"
    here = [it.alias for it in backends() if (it.database, it.schema) == (backend.database, backend.schema)]
    for current, task in TASKS.items():
        if (own := options_of(task)).schedule is not None and task.backend in here and current in REGISTRY:
            kind = paused.get(current, current)
            job = replace(task.get_backend()._job(task), kind=kind)
            state = schema.set_schedule(connection, f"django:{kind}", own.schedule, job, zone=zone, skip_overlap=own.skip_overlap)
            stored.pop(kind, None)
            yield f"The schedule of {kind} is {state}."
    for stale in stored.values():
        schema.remove_schedule(connection, stale.name)
        yield f"Removed the schedule of {stale.kind}."
