"""Has PostgreSQL abort the Django queries of a process that died before it could cancel them."""

import logging
import os
import threading
from typing import Any

from ._queries import driver_of

# No row before PostgreSQL 14, or if the setting is configured, even as 0.
_PROBE = """
select pg_catalog.pg_backend_pid() as pid, pg_catalog.quote_ident(session_user) as role from pg_catalog.pg_settings
where name = 'client_connection_check_interval' and source = 'default'"""
_ENABLE = "set client_connection_check_interval = '250ms'"
# libpq's PQTRANS_IDLE.
_IDLE = 0

_IS_NEEDED: dict[tuple[object, ...], bool] = {}
# Acquired by the thread that warns, and never released.
_WARNED: dict[tuple[str, int, str], threading.Lock] = {}


def enable_check(database: Any) -> None:
    driver = driver_of(database)
    server = (database.alias, driver.info.host, driver.info.port)
    # A transaction that is already open belongs to the application.
    if _IS_NEEDED.get(server) is False or driver.info.transaction_status != _IDLE:
        return
    try:
        with driver.cursor() as cursor:
            if server not in _IS_NEEDED:
                cursor.execute(_PROBE)
                pid, role = _values(cursor.fetchone())
                # A pooler reports a process id of its own, and would leak the setting to its other clients.
                _IS_NEEDED[server] = pid == driver.info.backend_pid
                if pid not in (None, driver.info.backend_pid):
                    _warn_of_pooler(database.alias, driver.info, role)
            if _IS_NEEDED[server]:
                cursor.execute(_ENABLE)
        driver.commit()
    except database.Database.DatabaseError as error:
        if driver.closed:
            raise
        # A server on Windows rejects the setting, for example.
        driver.rollback()
        _IS_NEEDED[server] = False
        logging.getLogger(__package__).warning("queries on %r can outlive a killed process: %s", database.alias, error)


def _values(row: Any) -> tuple[Any, ...]:
    """The project may have configured its driver to return dicts."""
    return tuple(row.values() if isinstance(row, dict) else row or (None, None))


def _warn_of_pooler(alias: str, server: Any, role: str) -> None:
    # A worker starts many processes on demand, which would repeat the warning of its first process.
    if "AWA_WORKER_STARTED" in os.environ and "AWA_PROCESS_PER_TASK" in os.environ:
        return
    if _WARNED.setdefault((server.host, server.port, role), threading.Lock()).acquire(blocking=False):
        logging.getLogger(__package__).warning(
            "DATABASES[%r] connects through a pooler, so the query of a task whose process crashes or freezes can keep running and commit. "
            "Run `alter role %s %s`, and then `RECONNECT` in PgBouncer's console.",
            alias,
            role,
            _ENABLE,
        )
