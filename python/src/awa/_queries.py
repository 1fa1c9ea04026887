"""Cancels the Django queries of a stopped attempt, and of a process that has to exit."""

import logging
import os
import threading
import time
from collections.abc import Callable
from contextlib import ContextDecorator
from dataclasses import dataclass
from functools import partial
from typing import Any
from weakref import ref

from ._attempt import CURRENT, Details
from ._standby import _SOURCE_FUNCTION, Wait, _NoticeTap

# All times are in seconds.
POLL_INTERVAL = 0.02
# After a stop, a query may run for this long, so that short queries are never interrupted.
_QUERY_GRACE = 0.2
# A task that polls `is_stopping` gets most of the worker's default time to reach its next check.
_POLLING_GRACE = {"deadline": 4, "cancelled": 9, "shutdown": 0.8}
# Just under the 5 s after which the worker gives up on an overdue job. Other stops have configurable limits.
_CLEANUP_GRACE = {"deadline": 4.5}
_CANCEL_TIMEOUT = 5
_EXIT_TIMEOUT = 2
# libpq's PQTRANS_ACTIVE.
_ACTIVE = 1
# Django calls these methods to connect, commit, copy or call a procedure, all of which bypass `execute_wrappers`.
_ENTRY_POINTS = ("check_settings", "_commit", "create_cursor", "validate_no_broken_transaction")

EXITING = threading.Event()
# Unlike a WeakSet, a set can be copied while other threads add to it.
_GUARDS: "set[ref[_Guard]]" = set()


@dataclass(eq=False)
class _Call:
    """Django's latest call into the driver on one connection."""

    owner: Details | None
    thread: int
    follows_stop: bool
    is_cleanup: bool
    """Whether its thread already knew of the stop."""
    has_returned: bool = False
    active_since: float | None = None
    """When a stop first found it waiting for the server."""
    interrupted_by: "Stop | None" = None


class Stop:
    """Interrupts each thread of a stopped attempt once, as ``Task.cancel`` does a coroutine. Later queries are cleanup."""

    def __init__(self, details: Details, reason: str, loop_thread: int) -> None:
        self._details = details
        self._reason = reason
        self._loop_thread = loop_thread
        self._since = time.monotonic()
        self.interrupted_threads: set[int] = set()
        # Set while the task's coroutine handles its cancellation.
        self.is_unwinding = False
        # Set once the attempt has failed, and nothing waits for the threads that it started.
        self.is_abandoned = False

    def checks(self) -> list[bool]:
        """Return what each thread that can run queries last read from ``is_stopping``."""
        return [seen for thread, seen in self._details.checks.copy().items() if thread != self._loop_thread]

    def is_known_to(self, thread: int) -> bool:
        return thread in self.interrupted_threads or any(self.checks())

    def has_queries(self) -> bool:
        own = self._details
        return any(guard.admitted is own or (call.owner is own and guard.is_running(call)) for guard, call in _calls())

    def rejects(self, thread: int) -> bool:
        """Whether the thread has outlived its attempt, and has not learned of the stop."""
        return self.is_abandoned and thread not in self.interrupted_threads and not self._details.checks.get(thread)

    def cancel_queries(self, is_running: Callable[[], bool]) -> None:
        """Poll until the attempt ends, because the server ignores a cancel request that arrives between statements."""
        while is_running():
            for guard, call in _calls():
                if call.owner is self._details and guard.is_running(call) and self._is_due(call):
                    guard.cancel(call, self)
            time.sleep(POLL_INTERVAL)

    def _is_due(self, call: _Call) -> bool:
        now = time.monotonic()
        call.active_since = call.active_since or now
        if call.is_cleanup or (call.follows_stop and self.is_unwinding):
            grace = _CLEANUP_GRACE.get(self._reason, float("inf"))
        else:
            grace = _POLLING_GRACE.get(self._reason, 0) if self.checks() else 0
        return now >= max(self._since + grace, call.active_since + _QUERY_GRACE)


class _Guard(ContextDecorator):
    """Records whose query a Django connection runs, and keeps a cancel request from reaching any other query.

    It stands in for ``wrap_database_errors``, because ``execute_wrappers`` miss commits, fetches and ``COPY``.
    """

    def __init__(self, database: Any) -> None:
        self.call: _Call | None = None
        # Keeps this attempt open for a query that has passed `_reject_if_abandoned`, but may not have been sent yet.
        self.admitted: Details | None = None
        self._database = database
        # Held during a cancel request, so that the connection can neither start a query nor return to its pool.
        self._lock = threading.RLock()
        # A pooler or a timeout can delay a request, so no other attempt may use a connection that was sent one.
        self._cancelled: _Call | None = None
        self._standby = Wait(database.Database.OperationalError)
        self._wrap_errors = database.wrap_database_errors
        self._close = database._close
        self._check_health = database.close_if_health_check_failed
        database.wrap_database_errors = self
        database._close = self.close
        database.close_if_health_check_failed = self.check_health
        # Not appended, because an open `execute_wrapper` block pops the last entry.
        database.execute_wrappers.insert(0, self._reject_if_abandoned)
        for name in _ENTRY_POINTS:
            setattr(database, name, partial(self._reject_if_abandoned, getattr(database, name)))

    def _reject_if_abandoned(self, proceed: Callable[..., object], /, *args: object, **kwargs: object) -> object:
        outer = self.admitted
        owner = self.admitted = _current()
        try:
            if owner and owner.stop and owner.stop.rejects(threading.get_ident()):
                from django.db import OperationalError

                owner.stop.interrupted_threads.add(threading.get_ident())
                # The rejected query may have been meant to release a lock, so end the session, even in a pool.
                self._cancelled = self.call
                self._database.close()
                raise OperationalError("the task that started this thread was stopped")
            return proceed(*args, **kwargs)
        finally:
            self.admitted = outer

    def __enter__(self) -> None:
        owner, thread = _current(), threading.get_ident()
        stop = owner.stop if owner else None
        with self._lock:
            self.call = _Call(owner, thread, follows_stop=bool(stop), is_cleanup=bool(stop and stop.is_known_to(thread)))
        self._wait_if_exiting()
        self._wrap_errors.__enter__()

    def __exit__(self, *raised: object) -> None:
        with self._lock:
            # A loop over a cursor ends after the queries in its body, and says nothing about their outcome.
            call = self.call if self.call and not self.call.has_returned else None
            if call:
                call.has_returned = True
        self._wait_if_exiting()
        is_unreplicated, self._standby.was_cancelled = self._standby.was_cancelled, False
        self._wrap_errors.__exit__(*raised)
        if is_unreplicated:
            with self._wrap_errors:
                raise self._standby.error_class("the task was stopped while its commit waited for the synchronous standby")
        if call and call.interrupted_by and not call.is_cleanup and raised[0] is None:
            # The query finished before the request arrived.
            call.interrupted_by.interrupted_threads.discard(call.thread)

    def _wait_if_exiting(self) -> None:
        """The task must neither start a query nor take the cancellation for a failure."""
        if EXITING.is_set():
            self.call = None
            threading.Event().wait()

    def close(self) -> None:
        with self._lock:
            try:
                if self._cancelled and (driver := driver_of(self._database)):
                    # A pool replaces a closed connection.
                    driver.close()
                self._close()
            finally:
                self.call = self._cancelled = None

    def check_health(self) -> None:
        with self._lock:
            if self._cancelled and self._cancelled.owner is not _current():
                self._database.close()
        self._check_health()

    def is_running(self, call: _Call) -> bool:
        with self._lock:
            driver = driver_of(self._database)
            return self.call is call and driver is not None and not driver.closed and driver.info.transaction_status == _ACTIVE

    def cancel(self, call: _Call, stop: Stop | None = None) -> None:
        try:
            with self._lock:
                if not self.is_running(call):
                    return
                if not self._cancelled:
                    _watch_standby(driver_of(self._database), self._standby)
                self._cancelled = call
                if stop:
                    call.interrupted_by = stop
                    stop.interrupted_threads.add(call.thread)
                _send_cancel(driver_of(self._database))
        except self._database.Database.Error as error:
            logging.getLogger(__package__).warning("cannot cancel a query on %r: %s", self._database.alias, error)
            time.sleep(1)

    def cancel_until_idle(self) -> None:
        while (call := self.call) and (not call.has_returned or self.is_running(call)):
            self.cancel(call)
            time.sleep(POLL_INTERVAL)


def driver_of(database: Any) -> Any:
    """Return the psycopg or psycopg2 connection behind a Django connection, or ``None``."""
    # Backends that use SQLAlchemy's pool hold a proxy.
    driver = getattr(database.connection, "driver_connection", database.connection)
    return driver if hasattr(type(getattr(driver, "info", None)), "transaction_status") else None


def _send_cancel(driver: Any) -> None:
    if hasattr(driver, "cancel_safe"):
        driver.cancel_safe(timeout=_CANCEL_TIMEOUT)
    else:
        driver.cancel()


def _watch_standby(driver: Any, wait: Wait) -> None:
    """PostgreSQL reports a cancelled wait for the standby as a success, which the task must not act on."""

    def handler(notice: Any) -> None:
        wait.was_cancelled |= notice.source_function == _SOURCE_FUNCTION

    if hasattr(driver, "add_notice_handler"):
        driver.add_notice_handler(handler)
    else:
        driver.notices = _NoticeTap(driver.notices, wait)


def _current() -> Details | None:
    attempt = CURRENT.get(None)
    return attempt._details if attempt else None


def _calls() -> list[tuple[_Guard, _Call]]:
    return [(guard, call) for weak in _GUARDS.copy() if (guard := weak()) and (call := guard.call)]


def watch(database: Any) -> None:
    """Make the queries of a Django connection cancellable."""
    if not isinstance(database.wrap_database_errors, _Guard):
        _GUARDS.add(ref(_Guard(database), _GUARDS.discard))


def cancel_all() -> None:
    """End every query before the process exits. Threads that use a connection from now on block."""
    EXITING.set()
    limit = time.monotonic() + _EXIT_TIMEOUT
    threads = [threading.Thread(target=guard.cancel_until_idle, name="awa-cancel") for guard, _ in _calls()]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(limit - time.monotonic())


# A forked child must not cancel its parent's queries. Producers also import this module on Windows.
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_GUARDS.clear)
