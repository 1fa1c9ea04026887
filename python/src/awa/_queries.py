"""Ends the Django queries of a stopped attempt, and of a process that has to exit.

A stop first interrupts each of the attempt's threads once, so that it can clean up. When the attempt is over, its database
sessions are ended, and all its further calls are rejected.
"""

import logging
import os
import select
import socket
import threading
import time
from collections.abc import Callable
from contextlib import ContextDecorator, ExitStack, suppress
from contextvars import ContextVar
from dataclasses import dataclass
from functools import cache, partial
from math import inf
from typing import Any, NoReturn
from weakref import ref

from ._attempt import Details
from ._cancel import send_cancel
from ._standby import _SOURCE_FUNCTION, Wait, _NoticeTap

# All times are in seconds.
_POLL_INTERVAL = 0.02
# After a stop, a query may run for this long, so that short queries are never interrupted.
_QUERY_GRACE = 0.2
# A task that polls `is_stopping` gets most of the worker's default time to reach its next check.
_POLLING_GRACE = {"deadline": 4, "cancelled": 9, "shutdown": 0.8}
# Just under the 5 s after which the worker gives up on an overdue job. Other stops have configurable limits.
_CLEANUP_GRACE = {"deadline": 4.5}
# Keeps a loop that retries database errors from spinning.
_REJECTION_DELAY = 0.25
# Together, these two fit in the 3 s that the worker gives the process of a cancelled job.
_EXIT_TIMEOUT = 2
_LAST_REQUEST_TIMEOUT = 0.8
# How long cancel requests get to end a statement. A `COPY` that waits for its thread ignores them.
_DISCONNECT_AFTER = 1
# How long an attempt waits for the server to end its sessions.
_HANGUP_TIMEOUT = 5
# libpq's PQTRANS_IDLE and PQTRANS_ACTIVE.
_IDLE = 0
_ACTIVE = 1
# Django calls these methods to connect, commit, copy or call a procedure, all of which bypass `execute_wrappers`.
_ENTRY_POINTS = ("check_settings", "_commit", "create_cursor", "validate_no_broken_transaction")
# Django passes these cursor methods straight to the driver.
_DRIVER_METHODS = ("copy", "copy_expert", "copy_from", "copy_to", "stream")

# The attempt that started the calling code.
OWNER: ContextVar[Details | None] = ContextVar("awa.queries.owner", default=None)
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
    """Follows a stopped attempt until it is over."""

    def __init__(self, details: Details, reason: str, loop_thread: int) -> None:
        self._details = details
        self._reason = reason
        self._loop_thread = loop_thread
        self._since = time.monotonic()
        self._is_settled = threading.Event()
        self.interrupted_threads: set[int] = set()
        # Set while the task's coroutine handles its cancellation.
        self.is_unwinding = False
        # Set once the task has failed, and no longer waits for the threads that it started.
        self.is_abandoned = False
        # Set once those threads have had their time to clean up.
        self.is_over = False

    def checks(self) -> list[bool]:
        """Return what each thread that can run queries last read from ``is_stopping``."""
        return [seen for thread, seen in self._details.checks.copy().items() if thread != self._loop_thread]

    def is_known_to(self, thread: int) -> bool:
        return self._has_learned(thread) or any(self.checks())

    def _has_learned(self, thread: int) -> bool:
        return thread in self.interrupted_threads or self._details.checks.get(thread, False)

    def rejects(self, thread: int) -> bool:
        return self.is_over or (self.is_abandoned and not self._has_learned(thread))

    def abandon(self) -> None:
        """Let the failed task's threads clean up, and return once they can write nothing more through Django."""
        self.is_abandoned = True
        until = self._since + _CLEANUP_GRACE.get(self._reason, inf)
        while time.monotonic() < until and (self._details.executor_threads or self._running_calls()):
            time.sleep(_POLL_INTERVAL)
        self.is_over = True
        if not self._is_settled.wait(_HANGUP_TIMEOUT):
            logging.getLogger(__package__).warning("the database has not ended a stopped task's session, so its statement may still commit")

    def enforce(self, is_running: Callable[[], bool]) -> None:
        """Poll until the attempt ends, because the server ignores a cancel request that arrives between statements."""
        while is_running() and not self.is_over:
            for guard, call in self._running_calls():
                if self._is_due(call):
                    guard.cancel(call, self)
            time.sleep(_POLL_INTERVAL)
        if self.is_over:
            _in_parallel([partial(guard.end_session, self._details) for guard, call in _calls() if call.owner is self._details])
        self._is_settled.set()

    def _running_calls(self) -> "list[tuple[_Guard, _Call]]":
        return [(guard, call) for guard, call in _calls() if call.owner is self._details and guard.is_running(call)]

    def _is_due(self, call: _Call) -> bool:
        now = time.monotonic()
        call.active_since = call.active_since or now
        if call.is_cleanup or (call.follows_stop and self.is_unwinding):
            grace = _CLEANUP_GRACE.get(self._reason, inf)
        else:
            grace = _POLLING_GRACE.get(self._reason, 0) if self.checks() else 0
        return now >= max(self._since + grace, call.active_since + _QUERY_GRACE)


class _Guard(ContextDecorator):
    """Records whose query a Django connection runs, and keeps a cancel request from reaching any other query.

    It stands in for ``wrap_database_errors``, because ``execute_wrappers`` miss commits, fetches and ``COPY``.
    """

    def __init__(self, database: Any) -> None:
        self.call: _Call | None = None
        self._database = database
        # Held during a cancel request, so that the connection can neither start a query nor return to its pool.
        self._lock = threading.RLock()
        # A pooler or a timeout can delay a request, so no other attempt may use a connection that was sent one.
        self._cancelled: _Call | None = None
        self._may_cancel = True
        self._standby = Wait(database.Database.OperationalError)
        self._wrap_errors = database.wrap_database_errors
        self._close = database._close
        self._ensure_connection = database.ensure_connection
        database.wrap_database_errors = self
        database._close = self.close
        database.ensure_connection = self.ensure_connection
        # Not appended, because an open `execute_wrapper` block pops the last entry.
        database.execute_wrappers.insert(0, self.admit)
        for name in _ENTRY_POINTS:
            setattr(database, name, partial(self.admit, getattr(database, name)))

    def admit(self, proceed: Callable[..., object], /, *args: object, **kwargs: object) -> object:
        owner = current_owner()
        if owner and owner.stop and owner.stop.rejects(threading.get_ident()):
            self._reject(owner.stop)
        return proceed(*args, **kwargs)

    def _reject(self, stop: Stop) -> NoReturn:
        from django.db import OperationalError

        stop.interrupted_threads.add(threading.get_ident())
        # The rejected query may have been meant to release a lock, so end the session, even in a pool.
        self._cancelled = self.call or self._cancelled
        # An `atomic` block whose connection was closed would exit as if it had committed.
        if not (stop.is_over and self._database.in_atomic_block):
            self._database.close()
        if stop.is_over:
            time.sleep(_REJECTION_DELAY)
        raise OperationalError("this thread's task was stopped")

    def __enter__(self) -> None:
        owner, thread = current_owner(), threading.get_ident()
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
        if isinstance(raised[1], self._database.Database.Error) and (owner := current_owner()) and owner.stop and owner.stop.is_over:
            owner.stop.interrupted_threads.add(threading.get_ident())
            time.sleep(_REJECTION_DELAY)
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

    def ensure_connection(self) -> None:
        """Take the connection over from its previous attempt, whose end must not affect this attempt."""
        owner = current_owner()
        thread = threading.get_ident()
        with self._lock:
            if self._cancelled and self._cancelled.owner is not owner:
                self._database.close()
            is_inherited = self.call is not None and self.call.owner is not owner
            if is_inherited:
                self.call = _Call(owner, thread, follows_stop=False, is_cleanup=False, has_returned=True)
        # Nothing refreshes the connections of an executor's threads between tasks.
        if is_inherited and owner and thread in owner.executor_threads and self._is_lost():
            self._database.close()
        if self._database.connection is None:
            self.admit(self._ensure_connection)
        else:
            self._ensure_connection()

    def _is_lost(self) -> bool:
        """A connection that is in use is not probed."""
        driver = driver_of(self._database)
        if not driver or not self._database.autocommit or self._database.in_atomic_block:
            return False
        return bool(driver.closed) or (driver.info.transaction_status == _IDLE and not self._database.is_usable())

    def is_running(self, call: _Call) -> bool:
        with self._lock:
            driver = driver_of(self._database)
            return self.call is call and driver is not None and not driver.closed and driver.info.transaction_status == _ACTIVE

    def cancel(self, call: _Call, stop: Stop | None = None) -> None:
        try:
            with self._lock:
                if not (self._may_cancel and self.is_running(call)):
                    return
                if not self._cancelled:
                    _watch_standby(driver_of(self._database), self._standby)
                self._cancelled = call
                if stop:
                    call.interrupted_by = stop
                    stop.interrupted_threads.add(call.thread)
                send_cancel(driver_of(self._database))
        except self._database.Database.Error as error:
            logging.getLogger(__package__).warning("cannot cancel a query on %r: %s", self._database.alias, error)
            time.sleep(1)

    def cancel_until_idle(self) -> None:
        while (call := self.call) and (not call.has_returned or self.is_running(call)):
            self.cancel(call)
            time.sleep(_POLL_INTERVAL)

    def stop_cancelling(self) -> None:
        """Wait for the cancel request that is under way, and send no other."""
        self._may_cancel = False
        with self._lock:
            return

    def end_session(self, owner: Details) -> None:
        """Have the server roll back and disconnect, whatever the connection's thread is doing."""
        since = time.monotonic()
        # A pooler forwards cancel requests only while the client is connected.
        while (waited := time.monotonic() - since) < _DISCONNECT_AFTER:
            time.sleep(_POLL_INTERVAL)
            may_send = waited < _QUERY_GRACE and (call := self.call) and not call.has_returned
            if not (self._cancel_for(owner) or may_send):
                break
        # These errors mean that the connection is closed already.
        with suppress(OSError, self._database.Database.Error), ExitStack() as stack:
            with self._lock:
                driver = driver_of(self._database)
                if not (driver and self.call and self.call.owner is owner):
                    return
                # Other attempts may have cursors or locks on the connection of a shared thread.
                if driver.info.transaction_status == _IDLE and not (self._cancelled or owner.owns(self.call.thread)):
                    return
                self._cancelled = self.call
                # Closing the driver's connection is not thread-safe, but shutting its socket down is.
                descriptor = driver.fileno()
                stream = stack.enter_context(socket.socket(fileno=os.dup(descriptor)))
                # The driver may have closed the descriptor, whose number is then reused.
                if driver.fileno() != descriptor:
                    return
                stream.shutdown(socket.SHUT_WR)
            hangup = select.poll()
            hangup.register(stream, select.POLLHUP)
            while not hangup.poll(_QUERY_GRACE * 1000) and time.monotonic() < since + 2 * _HANGUP_TIMEOUT:
                self._cancel_for(owner)

    def _cancel_for(self, owner: Details) -> bool:
        """Return whether a statement of this attempt was running."""
        call = self.call
        if not (call and call.owner is owner and self.is_running(call)):
            return False
        self.cancel(call, owner.stop)
        return True


@dataclass
class _DriverMethod:
    """A guarded cursor method, which exists only if the driver has it."""

    name: str
    override: Any

    def __get__(self, cursor: Any, _: object = None) -> Any:
        if cursor is None:
            return self.override
        method = self.override.__get__(cursor) if self.override else cursor.__getattr__(self.name)
        guard = cursor.db.wrap_database_errors
        return partial(guard.admit, method) if isinstance(guard, _Guard) else method


def driver_of(database: Any) -> Any:
    """Return the psycopg or psycopg2 connection behind a Django connection, or ``None``."""
    # Backends that use SQLAlchemy's pool hold a proxy.
    driver = getattr(database.connection, "driver_connection", database.connection)
    return driver if hasattr(type(getattr(driver, "info", None)), "transaction_status") else None


def _watch_standby(driver: Any, wait: Wait) -> None:
    """PostgreSQL reports a cancelled wait for the standby as a success, which the task must not act on."""

    def handler(notice: Any) -> None:
        wait.was_cancelled |= notice.source_function == _SOURCE_FUNCTION

    if hasattr(driver, "add_notice_handler"):
        driver.add_notice_handler(handler)
    else:
        driver.notices = _NoticeTap(driver.notices, wait)


def current_owner() -> Details | None:
    owner = OWNER.get()
    return owner if owner and owner.owns(threading.get_ident()) else None


def _in_parallel(calls: list[Callable[[], None]], timeout: float | None = None) -> None:
    since = time.monotonic()
    threads = [threading.Thread(target=call, name="awa-cancel") for call in calls]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(None if timeout is None else since + timeout - time.monotonic())


def _calls() -> list[tuple[_Guard, _Call]]:
    return [(guard, call) for weak in _GUARDS.copy() if (guard := weak()) and (call := guard.call)]


def watch(database: Any) -> None:
    """Make the queries of a Django connection cancellable."""
    if not isinstance(database.wrap_database_errors, _Guard):
        _watch_cursors()
        # Connecting counts as a call, because the task may now use the driver's connection directly.
        with (guard := _Guard(database)):
            _GUARDS.add(ref(guard, _GUARDS.discard))


@cache
def _watch_cursors() -> None:
    """Guard the cursor methods for which Django has no hook."""
    from django.db.backends.postgresql.base import CursorDebugWrapper
    from django.db.backends.utils import CursorWrapper

    for wrapper in (CursorDebugWrapper, CursorWrapper):
        for name in _DRIVER_METHODS:
            setattr(wrapper, name, _DriverMethod(name, getattr(wrapper, name, None)))


def cancel_all() -> None:
    """End every query before the process exits. Threads that use a connection from now on block."""
    EXITING.set()
    guards = [guard for guard, _ in _calls()]
    _in_parallel([guard.cancel_until_idle for guard in guards], _EXIT_TIMEOUT)
    # PgBouncer 1.18 crashes if a client disconnects in the middle of a cancel request.
    _in_parallel([guard.stop_cancelling for guard in guards], _LAST_REQUEST_TIMEOUT)


# A forked child must not cancel its parent's queries. Producers also import this module on Windows.
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_GUARDS.clear)
