"""Stores the schedules of a project's tasks."""

import json
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from django.conf import settings
from django.core.management import CommandError
from django.db import connections

from .._drivers import django_transaction
from .._schedules import Schedule
from .._schema import Schema
from .._tasks import REGISTRY
from ._discovery import import_task, is_tolerated
from ._options import options_of
from ._run_command import run_command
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
    for kind, task in _scheduled(backend):
        _validate(backend, kind, options_of(task).schedule or "", stored.get(paused.get(kind, kind)))
    with django_transaction(connection):
        return [*notes, *_replace(backend, stored, paused)]


def _scheduled(backend: BackendSettings) -> list[tuple[str, Any]]:
    """Return the tasks that have a schedule in this installation, with their kinds."""
    from ._handlers import TASKS

    here = [it.alias for it in backends() if (it.database, it.schema) == (backend.database, backend.schema)]
    return [(kind, task) for kind, task in TASKS.items() if options_of(task).schedule is not None and task.backend in here and kind in REGISTRY]


def _zone() -> str:
    return settings.TIME_ZONE or "UTC"


def _validate(backend: BackendSettings, kind: str, expression: str, stored: Schedule | None) -> None:
    """SQL cannot parse an expression or a zone, so ask the command, unless a worker has accepted both already."""
    if stored and stored.next_at and (stored.expression, stored.zone) == (expression, _zone()):
        return
    definition = [f"--cron={expression}", f"--zone={_zone()}", f"--job={json.dumps({'kind': kind})}"]
    try:
        run_command(backend, "schedule", "set", f"django:{kind}", "--dry-run", *definition)
    except CommandError as error:
        raise CommandError(f"the schedule {expression!r} of {kind} was rejected in the time zone {_zone()!r}: {error}") from None


def _replace(backend: BackendSettings, stored: dict[str, Schedule], paused: dict[str, str]) -> Iterator[str]:
    """``paused`` has the old kinds of moved tasks with paused schedules, which a new name would resume."""
    schema = Schema(backend.schema)
    connection = connections[backend.database]
    for current, task in _scheduled(backend):
        own = options_of(task)
        kind = paused.get(current, current)
        job = replace(task.get_backend()._job(task), kind=kind)
        state = schema.set_schedule(connection, f"django:{kind}", own.schedule or "", job, zone=_zone(), skip_overlap=own.skip_overlap)
        stored.pop(kind, None)
        yield f"The schedule of {kind} is {state}."
    for stale in stored.values():
        schema.remove_schedule(connection, stale.name)
        yield f"Removed the schedule of {stale.kind}."
