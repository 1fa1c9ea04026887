"""Sends a statement through the caller's connection.

A framework's statements go through the framework, never to the driver's connection beneath it:
otherwise the framework would not know of the transaction or of a lost connection. No library is
imported before the caller has passed one of its objects.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from typing import Any

from ._checks import InvalidArgument
from ._floats import keeping_floats
from ._standby import SHOW_WARNINGS, Watch, committing, watch_asyncpg, watch_psycopg, watch_psycopg2

Rows = list[tuple[Any, ...]]
# The status of a libpq connection outside a transaction.
_IDLE = 0
# Its status while a statement is running.
_ACTIVE = 1
# The JSON of one call, as in docs/reference/input-limits.md.
_JSON_BYTES_MAX = 128 << 20


@dataclass(frozen=True)
class Json:
    """A parameter, or an element of an array parameter, that is sent as JSON text."""

    value: object


@dataclass(frozen=True)
class Statement:
    """SQL in which ``{schema}`` stands for the schema and ``{name}`` for a parameter."""

    template: str
    schema: str
    parameters: Mapping[str, object]
    writes: bool = True

    def named(self, driver_connection: object) -> tuple[str, dict[str, object]]:
        """Return the text and parameters for psycopg and psycopg2."""
        placeholders = {name: f"%({name})s" for name in self.parameters}
        text = self.template.format(schema=self._quoted_schema().replace("%", "%%"), **placeholders)
        return text, self._values(_json_encoder(driver_connection))

    def numbered(self) -> tuple[str, tuple[object, ...]]:
        """Return the text and parameters for asyncpg."""
        placeholders = {name: f"${number}" for number, name in enumerate(self.parameters, 1)}
        text = self.template.format(schema=self._quoted_schema(), **placeholders)
        return text, tuple(self._values(json.dumps).values())

    def _quoted_schema(self) -> str:
        return '"' + self.schema.replace('"', '""') + '"'

    def _values(self, dumps: Callable[[object], str]) -> dict[str, object]:
        json_bytes = 0

        def encode(name: str, value: object) -> object:
            nonlocal json_bytes
            if isinstance(value, list):
                return [encode(name, element) for element in value]
            if not isinstance(value, Json):
                return value
            try:
                text = keeping_floats(dumps(value.value))
            except TypeError as error:
                raise InvalidArgument(f"{name} cannot be encoded as JSON: {error}") from error
            except ValueError as error:
                raise ValueError(f"{name} cannot be encoded as JSON: {error}") from error
            json_bytes += len(text) if text.isascii() else len(text.encode())
            if json_bytes > _JSON_BYTES_MAX:
                raise InvalidArgument(f"the call's JSON is too long; at most {_JSON_BYTES_MAX} bytes are allowed")
            return text

        return {name: encode(name, value) for name, value in self.parameters.items()}

    def unstorable_json(self) -> str | None:
        """Name the first parameter with JSON that PostgreSQL rejects: NaN, NUL or an unpaired surrogate."""
        for name, values in self.parameters.items():
            for value in values if isinstance(values, list) else [values]:
                try:
                    data = value.value if isinstance(value, Json) else None
                    text = json.dumps(data, allow_nan=False, ensure_ascii=False, default=str, skipkeys=True)
                    if b"\\u0000" in text.encode().replace(b"\\\\", b""):
                        return name
                except ValueError:
                    return name
        return None


def _json_encoder(driver_connection: Any) -> Callable[[object], str]:
    """Return the function that psycopg's ``set_json_dumps`` configured, or ``json.dumps`` for other drivers."""
    if not _is_psycopg(driver_connection):
        return json.dumps
    from psycopg.adapt import PyFormat, Transformer
    from psycopg.types.json import Jsonb

    dumper = Transformer(driver_connection).get_dumper(Jsonb(None), PyFormat.TEXT)
    return lambda value: str(dumper.dump(Jsonb(value)) or b"", "utf-8")


def _is_a(value: object, module: str, *classes: str) -> bool:
    loaded = sys.modules.get(module)
    return any(isinstance(value, getattr(loaded, name, ())) for name in classes)


def _is_psycopg(connection: object) -> bool:
    # Also true for proxies, such as those of connection pools.
    return hasattr(connection, "pgconn")


def _libpq_watch(driver_connection: Any) -> Watch | None:
    """Return a watch if the next statement may commit by itself, on psycopg or psycopg2."""
    if not driver_connection.autocommit:
        return None
    is_psycopg = _is_psycopg(driver_connection)
    status = driver_connection.info.transaction_status
    # While another thread or coroutine uses the connection, libpq doesn't reveal whether a transaction is open.
    is_shared = status == _ACTIVE and not (is_psycopg and driver_connection.pgconn.pipeline_status)
    if status != _IDLE and not is_shared:
        return None
    return watch_psycopg(driver_connection) if is_psycopg else watch_psycopg2(driver_connection)


def _asyncpg_watch(driver_connection: Any) -> Watch | None:
    """Return a watch if the next statement commits by itself."""
    if driver_connection.is_closed() or driver_connection.is_in_transaction():
        return None
    return watch_asyncpg(driver_connection)


@contextmanager
def _sending(
    statement: Statement, watch: Watch | None, wrap: Callable[[Exception], Exception] | None = None
) -> Iterator[Statement]:
    """Yield the statement to send, and check its commit if it has one."""
    if watch is None or not statement.writes:
        yield statement
        return
    # The condition is evaluated once, before the call, and keeps the order of its rows.
    template = f"select * from ({statement.template}) as awa_call where ({SHOW_WARNINGS}) is not null"
    with committing(watch, wrap):
        yield replace(statement, template=template)


def _psycopg(connection: Any, statement: Statement) -> Rows:
    from psycopg import Cursor
    from psycopg.rows import tuple_row

    # `connection.cursor()` would use the caller's cursor and row classes.
    with Cursor(connection, row_factory=tuple_row) as cursor, _sending(statement, _libpq_watch(connection)) as sent:
        return cursor.execute(*sent.named(connection)).fetchall()


async def _psycopg_async(connection: Any, statement: Statement) -> Rows:
    from psycopg import AsyncCursor
    from psycopg.rows import tuple_row

    async with AsyncCursor(connection, row_factory=tuple_row) as cursor:
        with _sending(statement, _libpq_watch(connection)) as sent:
            await cursor.execute(*sent.named(connection))
            return await cursor.fetchall()


def _psycopg2(connection: Any, statement: Statement) -> Rows:
    plain = sys.modules["psycopg2.extensions"].cursor
    with connection.cursor(cursor_factory=plain) as cursor, _sending(statement, _libpq_watch(cursor.connection)) as sent:
        cursor.execute(*sent.named(connection))
        return list(cursor.fetchall())


async def _asyncpg(connection: Any, statement: Statement) -> Rows:
    # A statement that timed out may still be running, and its warning is not this call's. `fetch` would wait for it too.
    # asyncpg has no public method for that.
    if not connection.is_closed() and (settle := getattr(connection._protocol, "_wait_for_cancellation", None)):
        await settle()
    with _sending(statement, _asyncpg_watch(connection)) as sent:
        text, values = sent.numbered()
        return [tuple(record) for record in await connection.fetch(text, *values)]


def _django_error(error: Exception) -> Exception:
    wrapped: Exception = sys.modules["django.db"].OperationalError(*error.args)
    return wrapped


def _django(connection: Any, statement: Statement) -> Rows:
    if connection.vendor != "postgresql":
        raise TypeError(f"Awa needs a PostgreSQL connection, but Django's {connection.alias!r} is {connection.vendor}")
    with connection.cursor() as cursor, _sending(statement, _libpq_watch(cursor.connection), _django_error) as sent:
        cursor.execute(*sent.named(connection.connection))
        return list(cursor.fetchall())


@contextmanager
def django_transaction(connection: Any) -> Iterator[None]:
    """An ``atomic`` block whose commit is checked like that of a single call."""
    from django.db import transaction

    with connection.cursor() as cursor:
        watch = _libpq_watch(cursor.connection)
    with ExitStack() as around_commit, transaction.atomic(connection.alias):
        yield
        if watch is not None:
            with connection.cursor() as cursor:
                cursor.execute(SHOW_WARNINGS)
            around_commit.enter_context(committing(watch, _django_error))


def _sqlalchemy_error(error: Exception) -> Exception:
    from sqlalchemy.exc import OperationalError

    return OperationalError(None, None, error)


def _sqlalchemy(connection: Any, statement: Statement) -> Rows:
    driver = connection.dialect.driver
    if driver not in ("asyncpg", "psycopg", "psycopg2"):
        raise TypeError(f"Awa supports SQLAlchemy with psycopg, psycopg2 or asyncpg, not with {driver}")
    driver_connection = connection.connection.driver_connection
    if driver == "asyncpg":
        # SQLAlchemy's adapter begins a transaction only with its first statement.
        watch = _asyncpg_watch(driver_connection) if connection.connection.dbapi_connection.autocommit else None
    else:
        watch = _libpq_watch(driver_connection)
    with _sending(statement, watch, _sqlalchemy_error) as sent:
        text, values = sent.numbered() if driver == "asyncpg" else sent.named(driver_connection)
        return [tuple(row) for row in connection.exec_driver_sql(text, values)]


def _sqlalchemy_session(session: Any, statement: Statement) -> Rows:
    return _sqlalchemy(session.connection(), statement)


async def _sqlalchemy_async(connection: Any, statement: Statement) -> Rows:
    rows: Rows = await connection.run_sync(_sqlalchemy, statement)
    return rows


async def _sqlalchemy_async_session(session: Any, statement: Statement) -> Rows:
    return await _sqlalchemy_async(await session.connection(), statement)


def async_driver(connection: object) -> Callable[[Any, Statement], Awaitable[Rows]] | None:
    """Return the function that runs statements on this connection, or ``None`` if it is not async."""
    if _is_a(connection, "psycopg", "AsyncConnection"):
        return _psycopg_async
    if _is_a(connection, "asyncpg", "Connection"):
        return _asyncpg
    if _is_a(connection, "sqlalchemy.ext.asyncio", "AsyncConnection"):
        return _sqlalchemy_async
    if _is_a(connection, "sqlalchemy.ext.asyncio", "AsyncSession", "async_scoped_session"):
        return _sqlalchemy_async_session
    return None


def sync_driver(connection: object) -> Callable[[Any, Statement], Rows]:
    """Return the function that runs statements on this connection."""
    if _is_a(connection, "sqlalchemy.engine", "Connection"):
        return _sqlalchemy
    if _is_a(connection, "sqlalchemy.orm", "Session", "scoped_session"):
        return _sqlalchemy_session
    if _is_a(connection, "django.db.backends.base.base", "BaseDatabaseWrapper"):
        return _django
    if _is_a(connection, "django.utils.connection", "ConnectionProxy"):
        return _django
    if _is_a(connection, "psycopg2.extensions", "connection"):
        return _psycopg2
    if _is_psycopg(connection):
        return _psycopg
    raise TypeError(
        "expected a connection of psycopg, psycopg2, asyncpg, Django or SQLAlchemy, or a SQLAlchemy session, "
        f"but got {type(connection).__module__}.{type(connection).__qualname__}; "
        "pools, engines and cursors are not accepted"
    )
