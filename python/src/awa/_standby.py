"""Detects a commit whose wait for the synchronous standby was cancelled.

PostgreSQL reports such a commit as a success, after a warning that has no SQLSTATE of its own.
"""

import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import dataclass
from importlib import import_module
from typing import Any
from weakref import WeakKeyDictionary

from ._outcomes import marking_unknown

# A transaction-local setting is still in effect while the commit waits.
SHOW_WARNINGS = """
select case when pg_catalog.current_setting('client_min_messages') = 'error'
            then pg_catalog.set_config('client_min_messages', 'warning', true) else '' end"""

_MESSAGE = (
    "the wait for the synchronous standby was cancelled: the change is committed on the primary, but the standby may "
    "lack it, so a failover can lose it. Repeat the call if it is idempotent, such as awa.enqueue_once with the same token"
)
_SOURCE_FUNCTION = "SyncRepWaitForLSN"
# psycopg2 exposes only a notice's text. These phrases are from the warning and its translations.
_PHRASES = (
    "canceling wait for synchronous replication",
    "synchrone Replikation",
    "replicación sincrónica",
    "réplication synchrone",
    "replica sincrona",
    "synkron replikering",
    "синхронной репликации",
    "синхронної реплікації",
    "სინქრონული რეპლიკაციის",
    "同期レプリケーション",
    "동기식 복제",
    "取消等待同步",
    "取消同步复制",
    "replikasi synchronous",
    "replikację synchroniczną",
    "replicação síncrona",
    "senkron replikasyon",
)
_PSYCOPG2_MAX_NOTICES = 50
_PSYCOPG2_LOCKS: WeakKeyDictionary[object, AbstractContextManager[object]] = WeakKeyDictionary()


@dataclass
class Wait:
    """What a driver's notices have revealed about a commit's wait."""

    error_class: Callable[[str], Exception]
    was_cancelled: bool = False


Watch = AbstractContextManager[Wait]


@contextmanager
def committing(watch: Watch, wrap: Callable[[Exception], Exception] | None = None) -> Iterator[None]:
    """Surround a commit, and raise if its wait was cancelled. ``wrap`` converts the driver's error to a framework's."""
    with watch as wait, marking_unknown():
        yield
        if wait.was_cancelled:
            error = wait.error_class(_MESSAGE)
            if wrap:
                raise wrap(error) from error
            raise error


@contextmanager
def watch_psycopg(connection: Any) -> Iterator[Wait]:
    from psycopg.errors import Diagnostic, QueryCanceled

    wait = Wait(QueryCanceled)

    def handler(notice: Diagnostic) -> None:
        wait.was_cancelled |= notice.source_function == _SOURCE_FUNCTION

    connection.add_notice_handler(handler)
    try:
        yield wait
    finally:
        connection.remove_notice_handler(handler)


@contextmanager
def watch_asyncpg(connection: Any) -> Iterator[Wait]:
    asyncpg = import_module("asyncpg")
    wait = Wait(asyncpg.QueryCanceledError)

    # asyncpg schedules this with `call_soon` before it resolves the statement's future, so it runs before the caller resumes.
    def listener(_: object, notice: Any) -> None:
        wait.was_cancelled |= notice.server_source_function == _SOURCE_FUNCTION

    connection.add_log_listener(listener)
    try:
        yield wait
    finally:
        # A pool's proxy rejects every call once its connection is lost.
        with suppress(asyncpg.InterfaceError):
            connection.remove_log_listener(listener)


@contextmanager
def watch_psycopg2(connection: Any) -> Iterator[Wait]:
    wait = Wait(import_module("psycopg2.errors").QueryCanceled)
    # Threads that share the connection must not restore each other's tap.
    with _PSYCOPG2_LOCKS.setdefault(connection, threading.RLock()):
        notices = connection.notices
        connection.notices = _NoticeTap(notices, wait)
        try:
            yield wait
        finally:
            connection.notices = notices


class _NoticeTap:
    """Stands in for psycopg2's ``notices``, which may be truncated, cleared or write-only, and forwards to it."""

    def __init__(self, notices: Any, wait: Wait) -> None:
        self._notices = notices
        self._list: list[str] = notices if isinstance(notices, list) else []
        self._wait = wait

    def append(self, notice: str) -> None:
        message = notice.partition("\n")[0]
        self._wait.was_cancelled |= any(phrase in message for phrase in _PHRASES)
        # psycopg2 ignores such an error too, but would drop the remaining notices.
        with suppress(Exception):
            self._notices.append(notice)
        del self._list[:-_PSYCOPG2_MAX_NOTICES]

    # SQLAlchemy and other wrappers read and clear the list during the call.
    def __iter__(self) -> Iterator[str]:
        return iter(self._list)

    def __len__(self) -> int:
        return len(self._list)

    def __getitem__(self, index: Any) -> Any:
        return self._list[index]

    def __setitem__(self, index: Any, value: Any) -> None:
        self._list[index] = value

    def __delitem__(self, index: Any) -> None:
        del self._list[index]

    def __getattr__(self, name: str) -> Any:
        return getattr(self._notices, name)
