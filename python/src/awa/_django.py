"""Keeps what one job leaves in Django from reaching the next: connections, cache clients, the language and so on."""

import asyncio
import sys
from collections.abc import AsyncIterator
from concurrent.futures import Future
from contextlib import AbstractContextManager, asynccontextmanager, nullcontext
from contextvars import copy_context
from functools import cache
from typing import Any

from . import _connections, _disconnects, _queries
from ._protocol import print_traceback

TASK_LOGGERS = ("django.tasks", "django_tasks")
# The name of the threads that run synchronous handlers.
JOB_THREAD = "awa-job"


def is_in_use() -> bool:
    return "django.db" in sys.modules and bool(sys.modules["django.conf"].settings.configured)


def forget_cache_clients() -> None:
    """Drop the clients that were created at startup. Every job would inherit them, and some are not thread-safe."""
    if module := sys.modules.get("django.core.cache"):
        from asgiref.local import Local

        # Deleting the entries is not enough: before asgiref 3.9, copies of a context share their dictionary.
        module.caches._connections = Local(module.caches.thread_critical)


def _close_caches() -> None:
    try:
        if close := getattr(sys.modules.get("django.core.cache"), "close_caches", None):
            close()
    except Exception:
        # This failure is not the job's.
        print_traceback()


def begin_job() -> None:
    """Call this in the job's thread, and in a copy of the process's context."""
    if is_in_use():
        _isolate_context()
        _connections.discard(keeps=_connections.is_persistent)


def end_job() -> None:
    if is_in_use():
        _end_async_thread()
        _connections.discard(keeps=_connections.is_persistent)
        _close_caches()


def close_old_connections() -> None:
    """Call this before a job's thread starts a long wait."""
    if is_in_use():
        sys.modules["django.db"].close_old_connections()


@asynccontextmanager
async def own_connections() -> AsyncIterator[None]:
    """Like :func:`begin_job` and :func:`end_job`, on the event loop."""
    if is_in_use():
        _isolate_context()
        _connections.forget()
    yield
    if is_in_use():
        if closed := _end_async_thread():
            await asyncio.wrap_future(closed)
        _close_caches()


def _isolate_context() -> None:
    from asgiref.sync import SyncToAsync, ThreadSensitiveContext

    # Before asgiref 3.9, copies of a context share the dictionaries that hold the language, the time zone and the URLconf.
    for variable, value in copy_context().items():
        if variable.name == "asgiref.local" and type(value) is dict:
            variable.set(dict(value))
    # Django's async API then runs the job's queries in a thread of their own, as for an ASGI request.
    context = ThreadSensitiveContext()
    SyncToAsync.thread_sensitive_context.set(context)
    SyncToAsync.context_to_thread_executor[context] = _connections.AttemptThread()


def _end_async_thread() -> "Future[None] | None":
    from asgiref.sync import SyncToAsync

    context = SyncToAsync.thread_sensitive_context.get(None)
    executor = SyncToAsync.context_to_thread_executor.pop(context, None) if context else None
    return executor.end() if isinstance(executor, _connections.AttemptThread) else None


def share_with_threads() -> None:
    """Call this inside an attempt's wrappers, so that a tenant which they have selected applies to its async queries too."""
    if is_in_use():
        _connections.FROM_WRAPPERS.set(_connections.changed_attributes())


def isolated_call() -> AbstractContextManager[None]:
    """Return a context manager for a call that the caller sends to a shared thread."""
    return _connections.lent_thread(_connections.FROM_WRAPPERS.get({})) if is_in_use() else nullcontext()


def watch_connections() -> None:
    """Call this before each job, because a handler may be the first to set Django up."""
    if is_in_use():
        _watch_connections()


@cache
def _watch_connections() -> None:
    from django.db import connections
    from django.db.backends.signals import connection_created

    _connections.install()
    connection_created.connect(_on_connect)
    for connection in connections.all(initialized_only=True):
        try:
            if connection.connection is not None:
                _on_connect(connection)
        except connection.Database.Error:
            # It was opened at startup, and has been lost since.
            print_traceback()


def _on_connect(connection: Any, **_: object) -> None:
    if connection.vendor == "postgresql" and _queries.driver_of(connection):
        _queries.watch(connection)
        _disconnects.enable_check(connection)
