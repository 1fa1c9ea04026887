"""Gives each attempt new connection objects of Django, because backends keep state on them, such as a tenant.

Django has one object for each thread. What the wrappers of an attempt have set on theirs is copied to the objects of
the other threads that work only for that attempt.
"""

import asyncio
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cache, partial
from typing import Any

from ._protocol import print_traceback
from ._sessions import Session

# Attributes of connection objects, by alias.
Attributes = dict[str, dict[str, object]]

FROM_WRAPPERS: ContextVar[Attributes] = ContextVar("awa.connections.from_wrappers")
_THREAD = threading.local()


@cache
def install() -> None:
    from django.db import connections

    connections.create_connection = partial(_create, connections.create_connection)


def _create(create: Callable[[str], Any], alias: str) -> Any:
    database = create(alias)
    # All threads would share these dictionaries.
    database.settings_dict = {**database.settings_dict, "OPTIONS": dict(database.settings_dict["OPTIONS"])}
    if database.vendor == "postgresql":
        Session(database)
    database._awa_initial = dict(vars(database))
    if (inherited := FROM_WRAPPERS.get({}).get(alias)) and _ends_with_attempt():
        vars(database).update(inherited)
    return database


def _ends_with_attempt() -> bool:
    """Whether no other attempt can get an object that is created here. That is not true of the application's own threads."""
    # On an event loop, Django keeps its objects in context variables.
    return getattr(_THREAD, "is_lent", False) or asyncio._get_running_loop() is not None


class AttemptThread(ThreadPoolExecutor):
    """Runs one attempt's calls of ``sync_to_async``, which include those of Django's async API."""

    def __init__(self) -> None:
        super().__init__(1, initializer=setattr, initargs=(_THREAD, "is_lent", True))
        self._is_started = False

    def submit(self, fn: Callable[..., Any], /, *args: object, **kwargs: object) -> "Future[Any]":
        self._is_started = True
        return super().submit(fn, *args, **kwargs)

    def end(self) -> "Future[None] | None":
        """If the thread was started, have it close its connections and exit."""
        if not self._is_started:
            return None
        closed = self.submit(discard, keeps=lambda _: False)
        self.shutdown(wait=False)
        return closed


def changed_attributes() -> Attributes:
    """Return what has been set on this thread's objects since they were created, apart from Django's own state."""
    from django.db import connections

    return {database.alias: dict(_changes_of(database)) for database in connections.all(initialized_only=True)}


def _changes_of(database: Any) -> Iterator[tuple[str, object]]:
    initial = getattr(database, "_awa_initial", vars(database))
    for name, value in vars(database).items():
        is_changed = name not in initial or initial[name] is not value
        is_method_or_cache = hasattr(getattr(type(database), name, None), "__get__")
        # A container could not be shared safely, and may describe this object's session.
        if is_changed and not is_method_or_cache and name not in _names_of_django() and not isinstance(value, (list, dict, set)):
            yield name, value


@cache
def _names_of_django() -> set[str]:
    from django.db.backends.dummy.base import DatabaseWrapper

    return {*vars(DatabaseWrapper({})), "isolation_level", "_named_cursor_idx"}


@contextmanager
def lent_thread(inherited: Attributes) -> Iterator[None]:
    """Run one call on a shared thread. Its session is kept whatever ``CONN_MAX_AGE`` is, because a task may make many calls."""
    _THREAD.is_lent = True
    token = FROM_WRAPPERS.set(inherited)
    try:
        yield
    finally:
        FROM_WRAPPERS.reset(token)
        _THREAD.is_lent = False
        discard(keeps=lambda _: True)


def is_persistent(database: Any) -> bool:
    return bool(database.settings_dict["CONN_MAX_AGE"] != 0)


def discard(*, keeps: Callable[[Any], bool]) -> None:
    """Close and forget this thread's objects. ``keeps`` chooses those whose session may serve the thread again."""
    from django.db import connections

    for database in connections.all(initialized_only=True):
        if isinstance(database.Database, Session):
            database.Database.is_wanted_again = keeps(database) and not database.in_atomic_block
        try:
            database.close()
        except Exception:  # noqa: BLE001
            # This failure is not the job's.
            print_traceback()
        del connections[database.alias]
        if isinstance(database.Database, Session):
            # Code that has kept the object must be able to end a session that it opens later.
            database.Database.is_wanted_again = False


def forget() -> None:
    """Forget the objects of an async context, which cannot have connected."""
    from django.db import connections

    for database in connections.all(initialized_only=True):
        del connections[database.alias]
