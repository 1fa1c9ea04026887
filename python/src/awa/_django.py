"""Maintains Django's database connections between jobs, as Django does between requests."""

import sys
import threading
from collections.abc import Awaitable, Callable


def refresh_connections(run: Callable[[Awaitable[object]], object], *, check: bool) -> None:
    """Close obsolete connections and, with ``check``, lost ones. Django reopens them on demand.

    ``run`` runs an awaitable on the process's event loop. Does nothing unless the program uses Django.
    """
    if "django.db" not in sys.modules or not sys.modules["django.conf"].settings.configured:
        return
    _refresh_in_this_thread(check)
    # Connections are per thread, and Django's async API runs its queries in a thread of its own.
    if threading.active_count() > 1:
        from asgiref.sync import sync_to_async

        run(sync_to_async(_refresh_in_this_thread)(check))


def _refresh_in_this_thread(check: bool) -> None:
    from django.db import close_old_connections, connections

    close_old_connections()
    if not check:
        return
    for connection in connections.all(initialized_only=True):
        is_checked_by_django = connection.settings_dict["CONN_HEALTH_CHECKS"]
        if connection.connection is not None and not is_checked_by_django and not connection.is_usable():
            connection.close()
