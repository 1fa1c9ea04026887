"""Maintains Django's database connections and cache clients between jobs, as Django does between requests."""

import sys
import threading
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from contextvars import ContextVar
from functools import cache
from typing import Any

from . import _disconnects, _queries
from ._protocol import print_traceback

TASK_LOGGERS = ("django.tasks", "django_tasks")
# The name of the threads that run synchronous handlers, whose connections can outlive a job.
JOB_THREAD = "awa-job"

# The threads in which the current job has opened a connection.
_CONNECTED: ContextVar[set[str]] = ContextVar("awa.django.connected")


def is_in_use() -> bool:
    return "django.db" in sys.modules and bool(sys.modules["django.conf"].settings.configured)


def forget_cache_clients() -> None:
    """Drop the clients that were created at startup. Every job would inherit them, and some are not thread-safe."""
    if module := sys.modules.get("django.core.cache"):
        from asgiref.local import Local

        # Deleting the entries is not enough: before asgiref 3.9, copies of a context share their dictionary.
        module.caches._connections = Local(module.caches.thread_critical)


def _close_caches() -> None:
    if close := getattr(sys.modules.get("django.core.cache"), "close_caches", None):
        close()


def refresh_connections(run: Callable[[Awaitable[object]], object], *, check: bool) -> None:
    """Close obsolete connections and, with ``check``, lost ones. Django reopens them on demand.

    ``run`` runs an awaitable on the process's event loop. Does nothing unless the program uses Django.
    """
    if not is_in_use():
        return
    refresh_this_thread(check)
    # Connections are per thread, and Django's async API runs its queries in a thread of its own.
    if threading.active_count() > 1:
        from asgiref.sync import sync_to_async

        try:
            run(sync_to_async(refresh_this_thread)(check))
        except Exception:
            print_traceback()


def refresh_this_thread(check: bool) -> None:
    if not is_in_use():
        return
    from django.db import close_old_connections, connections

    # A failure here is not the job's: at worst, the handler gets the connection's error itself.
    try:
        close_old_connections()
        if not check:
            _close_caches()
        for connection in connections.all(initialized_only=True) if check else ():
            connection.queries_log.clear()
            is_checked_by_django = connection.settings_dict["CONN_HEALTH_CHECKS"]
            if connection.connection is not None and not is_checked_by_django and not connection.is_usable():
                connection.close()
    except Exception:
        print_traceback()


def return_pooled_connections() -> None:
    """Return this thread's connections to Django's pools, unless they may be in a transaction."""
    if not is_in_use():
        return
    from django.db import connections

    # As in `refresh_this_thread`, a failure here is not the job's.
    try:
        for connection in connections.all(initialized_only=True):
            if connection.settings_dict["OPTIONS"].get("pool") and connection.autocommit and not connection.in_atomic_block:
                connection.close()
    except Exception:
        print_traceback()


@asynccontextmanager
async def own_connections() -> AsyncIterator[None]:
    """Give a job's async queries a thread and connections of their own, as an ASGI request has."""
    if not is_in_use():
        yield
        return
    from asgiref.sync import ThreadSensitiveContext, sync_to_async
    from django.db import connections

    threads: set[str] = set()
    _CONNECTED.set(threads)
    async with ThreadSensitiveContext():
        yield
        try:
            # Otherwise this would start a thread for every job.
            if any(not name.startswith(JOB_THREAD) for name in threads):
                await sync_to_async(connections.close_all)()
            _close_caches()
        except Exception:
            print_traceback()


def watch_connections() -> None:
    """Call this before each job, because a handler may be the first to set Django up."""
    if is_in_use():
        _watch_connections()


@cache
def _watch_connections() -> None:
    from django.db import connections
    from django.db.backends.signals import connection_created

    connection_created.connect(_on_connect)
    for connection in connections.all(initialized_only=True):
        try:
            if connection.connection is not None:
                _on_connect(connection)
        except connection.Database.Error:
            # It was opened at startup, and has been lost since.
            print_traceback()


def _on_connect(connection: Any, **_: object) -> None:
    _CONNECTED.get(set()).add(threading.current_thread().name)
    if connection.vendor == "postgresql" and _queries.driver_of(connection):
        _queries.watch(connection)
        _disconnects.enable_check(connection)
