"""Lets attempts reuse a PostgreSQL session of Django without inheriting its state.

A session is reset before it returns to Django's pool, or before it waits for its thread's next attempt under
``CONN_MAX_AGE``. Django then initializes it like a new session. A session that cannot be reset is closed.
"""

import os
import threading
import time
from copy import copy
from dataclasses import dataclass
from functools import cache
from math import inf
from typing import Any

# libpq's PQTRANS_IDLE.
_IDLE = 0
# What an application can change on a connection of psycopg or psycopg2, without telling the server.
_CLIENT_STATE = (
    *("isolation_level", "read_only", "readonly", "deferrable", "cursor_factory", "row_factory", "prepare_threshold"),
    *("_notice_handlers", "_notify_handlers", "_notifies_backlog"),
)
# By alias, host and port.
_IS_DIRECT: dict[tuple[str, str, int], bool] = {}


@dataclass
class _Opened:
    driver: Any
    target: object
    """The parameters that it was opened with."""
    expires_at: float
    process: int


class _Spares(threading.local):
    def __init__(self) -> None:
        self.by_alias: dict[str, _Opened] = {}


_SPARES = _Spares()


class Session:
    """Stands in for the driver's module in one connection object of Django, so that any backend can open a spare session."""

    def __init__(self, database: Any) -> None:
        self.is_wanted_again = False
        """Whether closing the connection keeps its session for this thread."""
        self._database = database
        self._module = database.Database
        self._opened: _Opened | None = None
        self._client_state: dict[str, object] = {}
        self._init_connection_state = database.init_connection_state
        self._close = database._close
        database.Database = self
        database.init_connection_state = self._initialize
        database._close = self._release

    def __getattr__(self, name: str) -> Any:
        return getattr(self._module, name)

    def connect(self, *args: object, **parameters: object) -> Any:
        # A password may be a token that differs each time.
        target = (args, {name: value for name, value in parameters.items() if name != "password"})
        self._opened = self._take_spare(target)
        if self._opened is None:
            max_age = self._database.settings_dict["CONN_MAX_AGE"]
            expires_at = time.monotonic() + max_age if max_age else inf
            self._opened = _Opened(self._module.connect(*args, **parameters), target, expires_at, os.getpid())
        return self._opened.driver

    def _take_spare(self, target: object) -> _Opened | None:
        spare = _SPARES.by_alias.pop(self._database.alias, None)
        # A forked child must neither use nor end its parent's session.
        if spare is None or spare.process != os.getpid():
            return None
        if spare.target == target and time.monotonic() < spare.expires_at and self._responds(spare.driver):
            spare.driver.autocommit = False
            return spare
        spare.driver.close()
        return None

    def _responds(self, driver: Any) -> bool:
        try:
            _execute(driver, "select")
        except self._module.Error:
            return False
        return True

    def _initialize(self) -> None:
        """Django calls this for each connect, before the receivers of ``connection_created``."""
        driver = self._database.connection
        self._client_state = {name: copy(getattr(driver, name)) for name in _CLIENT_STATE if hasattr(driver, name)}
        if adapters := getattr(driver, "adapters", None):
            self._client_state["_adapters"] = type(adapters)(adapters)
        self._init_connection_state()

    def _release(self) -> None:
        driver = self._database.connection
        opened = self._opened
        if driver is not None and self._database.settings_dict["OPTIONS"].get("pool"):
            if not (_has_standard_pool(self._database) and self._reset(driver, self._settings_of_pool())):
                # The pool replaces an expired connection, and warns of a closed one.
                driver._expire_at = -inf
        elif self.is_wanted_again and opened and opened.driver is driver and self._reset(driver, {}):
            _SPARES.by_alias[self._database.alias] = opened
            return
        self._close()

    def _settings_of_pool(self) -> dict[str, str | None]:
        """Django sets these only when its pool opens a session."""
        return {"TimeZone": self._database.timezone_name, "role": self._database.settings_dict["OPTIONS"].get("assume_role")}

    def _reset(self, driver: Any, settings: dict[str, str | None]) -> bool:
        """Return whether the session is as good as new."""
        # An unfinished `QuerySet.iterator` closes its cursor by name when it is collected, perhaps during another attempt.
        if driver.closed or driver.info.transaction_status != _IDLE or self._database._named_cursor_idx:
            return False
        try:
            for name, value in self._client_state.items():
                if getattr(driver, name) != value:
                    setattr(driver, name, value)
            driver.autocommit = True
            if not self._is_direct(driver):
                return False
            _execute(driver, "discard all")
            # Older releases of psycopg don't notice that their prepared statements are gone.
            if prepared := getattr(driver, "_prepared", None):
                prepared.clear()
            for name, value in settings.items():
                if value and value != driver.info.parameter_status(name):
                    _execute(driver, "select pg_catalog.set_config(%s, %s, false)", name, value)
        except self._module.Error:
            return False
        return True

    def _is_direct(self, driver: Any) -> bool:
        """A pooler reports a process id of its own, and could send the reset to the session of another client."""
        server = (self._database.alias, driver.info.host, driver.info.port)
        if server not in _IS_DIRECT:
            _IS_DIRECT[server] = _execute(driver, "select where pg_catalog.pg_backend_pid() = %s", driver.info.backend_pid) == 1
        return _IS_DIRECT[server]


def _execute(driver: Any, statement: str, *parameters: object) -> int:
    """Return the number of rows."""
    with driver.cursor() as cursor:
        cursor.execute(statement, parameters or None)
        return int(cursor.rowcount)


def _has_standard_pool(database: Any) -> bool:
    """Whether only Django's own code prepares the pool's sessions. A reset would undo the work of any other code."""
    options = database.settings_dict["OPTIONS"]["pool"]
    has_own_setup = isinstance(options, dict) and bool(options.keys() & {"configure", "connection_class"})
    return not has_own_setup and not _overrides_setup(database.__class__)


@cache
def _overrides_setup(backend: type) -> bool:
    custom = (base for base in backend.__mro__ if not base.__module__.startswith("django."))
    return any(name.startswith("_configure_") for base in custom for name in vars(base))
