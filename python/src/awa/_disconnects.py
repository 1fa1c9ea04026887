"""Has PostgreSQL abort the Django queries of a process that died before it could cancel them."""

import logging
from typing import Any
from weakref import WeakSet

from ._queries import driver_of

# No row before PostgreSQL 14, or if the setting is configured, even as 0.
_PROBE = """
select pg_catalog.pg_backend_pid() from pg_catalog.pg_settings
where name = 'client_connection_check_interval' and source = 'default'"""
_ENABLE = "set client_connection_check_interval = '250ms'"
# libpq's PQTRANS_IDLE.
_IDLE = 0

_IS_NEEDED: dict[tuple[object, ...], bool] = {}
# Django's pool reports each checkout as a new connection.
_POOLED: WeakSet[object] = WeakSet()


def enable_check(database: Any) -> None:
    driver = driver_of(database)
    if database.settings_dict["OPTIONS"].get("pool"):
        if driver in _POOLED:
            return
        _POOLED.add(driver)
    server = (database.alias, driver.info.host, driver.info.port)
    # A transaction that is already open belongs to the application.
    if _IS_NEEDED.get(server) is False or driver.info.transaction_status != _IDLE:
        return
    try:
        with driver.cursor() as cursor:
            if server not in _IS_NEEDED:
                cursor.execute(_PROBE)
                # A pooler reports a process id of its own, and would leak the setting to its other clients.
                _IS_NEEDED[server] = tuple(cursor.fetchone() or ()) == (driver.info.backend_pid,)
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
