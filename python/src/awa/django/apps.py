"""Makes ``manage.py migrate`` install or upgrade Awa's schema, declare the queues and store the schedules.

Awa keeps its own list of migrations, and retries its locks on a busy database. So the app runs ``awa migrate``
instead of having migrations of its own.
"""

import sys
from typing import Any

from django.apps import AppConfig
from django.db import connections
from django.db.migrations.executor import MigrationExecutor
from django.db.models.signals import post_migrate, pre_migrate

from .._run import Query, _run
from .._schema import Schema
from .._tasks import REGISTRY
from ._discovery import import_tasks
from ._run_command import run_command
from ._schedules import store_schedules
from ._settings import BackendSettings, backends, backends_on


class AwaConfig(AppConfig):  # type: ignore[misc]
    name = "awa.django"
    label = "awa"

    def ready(self) -> None:
        pre_migrate.connect(_before_migrations, sender=self)
        post_migrate.connect(_after_migrations, sender=self)


def _before_migrations(using: str, **output: Any) -> None:
    """Install Awa first, so that data migrations can enqueue."""
    for backend in backends_on(using):
        if not _has_script(_unapplied(using)):
            _say(_install(backend), **output)


def _after_migrations(using: str, plan: Any = None, **output: Any) -> None:
    # `flush` sends this signal without a plan.
    for backend in backends_on(using) if plan is not None else ():
        if _has_script(_unapplied(using)):
            return
        if _has_script(plan):
            _say(_install(backend), **output)
        import_tasks()
        _declare(backend, {queue for registration in REGISTRY.values() for queue in registration.queues})
        for change in store_schedules(backend) if backends() else ():
            _say(change, **output)


def _say(text: str, verbosity: int = 1, stdout: Any = sys.stdout, **_: object) -> None:
    if verbosity:
        stdout.write(f"Awa: {text}\n")


def _unapplied(database: str) -> Any:
    executor = MigrationExecutor(connections[database])
    return executor.migration_plan(executor.loader.graph.leaf_nodes())


def _has_script(plan: Any) -> bool:
    """Whether a migration holds the output of `awa migrate --sql`, which fails if the schema has moved on."""
    scripts = (str(getattr(operation, "sql", "")) for migration, _ in plan for operation in migration.operations)
    return any("awa.statement_timeout" in script for script in scripts)


def _install(backend: BackendSettings) -> str:
    output = run_command(backend, "migrate")
    _declare(backend, set(backend.queues))
    return output.partition("\n")[0]


def _declare(backend: BackendSettings, queues: set[str]) -> None:
    query = "select {schema}.declare_queue(queue) from unnest({queues}::text[]) as queue"
    _run(connections[backend.database], Query(Schema(backend.schema)._statement(query, queues=sorted(queues)), len))
