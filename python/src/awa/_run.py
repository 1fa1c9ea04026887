"""Runs one description of a call on either kind of psycopg's connections, and translates the server's errors."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Coroutine, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Concatenate, Generic, ParamSpec, Protocol, TypeVar, cast, overload

import psycopg
from psycopg import errors
from psycopg.rows import tuple_row
from psycopg.sql import Composed

Arguments = ParamSpec("Arguments")
Answer = TypeVar("Answer")
Answer_co = TypeVar("Answer_co", covariant=True)


class Error(Exception):
    """Awa rejected a call.

    ``__cause__`` is the psycopg error, and any open transaction must be rolled back. Other
    failures, such as a lost connection, raise psycopg's own exceptions.
    """


class Refused(Error):
    """The call is invalid, so retrying will not help.

    An argument is wrong, the queue is not declared, or the transaction is not READ COMMITTED.
    """


class Busy(Error):
    """Another transaction is enqueuing the same unique key or token. Roll back and retry."""


class NotReady(Error):
    """Awa's schema is missing or outdated, or the role lacks a privilege.

    The message includes the command that fixes it.
    """


_MIGRATE = "run `awa migrate` with your newest Awa version, or select the right schema with awa.Schema(name)"
_GRANT = "run `awa grants producer --to ROLE | psql`, or grant `reader` to query jobs"
# The meaning of psycopg's errors, and advice for messages that have none.
_MEANINGS: list[tuple[type[psycopg.Error], type[Error], str]] = [
    (psycopg.DataError, Refused, ""),
    (errors.ActiveSqlTransaction, Refused, ""),
    (errors.LockNotAvailable, Busy, ""),
    (errors.DeadlockDetected, Busy, "roll back, and try again"),
    (errors.ObjectNotInPrerequisiteState, NotReady, ""),
    (errors.UndefinedFunction, NotReady, _MIGRATE),
    (errors.InvalidSchemaName, NotReady, _MIGRATE),
    (errors.InsufficientPrivilege, NotReady, _GRANT),
]


@contextmanager
def _translated() -> Iterator[None]:
    try:
        yield
    except psycopg.Error as error:
        for cause, meaning, advice in _MEANINGS:
            if isinstance(error, cause):
                said = error.diag.message_primary or str(error)
                if "run `awa " in said:
                    advice = ""
                raise meaning(": ".join(filter(None, [said, error.diag.message_detail, advice]))) from error
        raise


@dataclass(frozen=True)
class Query(Generic[Answer]):
    """One statement, its parameters, and the function that makes the answer of its rows."""

    text: Composed
    parameters: Mapping[str, object]
    read: Callable[[list[tuple[Any, ...]]], Answer]


def _run(connection: psycopg.Connection[Any], query: Query[Answer]) -> Answer:
    # Not `connection.cursor()`, which makes cursors and rows of the caller's own classes.
    with _translated(), psycopg.Cursor(connection, row_factory=tuple_row) as cursor:
        return query.read(cursor.execute(query.text, query.parameters).fetchall())


async def _run_async(connection: psycopg.AsyncConnection[Any], query: Query[Answer]) -> Answer:
    with _translated():
        async with psycopg.AsyncCursor(connection, row_factory=tuple_row) as cursor:
            await cursor.execute(query.text, query.parameters)
            return query.read(await cursor.fetchall())


class Call(Protocol[Arguments, Answer_co]):
    """A function whose first argument is a connection. Await it if the connection is async."""

    @overload
    def __call__(
        self, connection: psycopg.Connection[Any], /, *args: Arguments.args, **kwargs: Arguments.kwargs
    ) -> Answer_co: ...
    @overload
    def __call__(
        self, connection: psycopg.AsyncConnection[Any], /, *args: Arguments.args, **kwargs: Arguments.kwargs
    ) -> Coroutine[Any, Any, Answer_co]: ...


class call(Generic[Arguments, Answer]):
    """Makes a :class:`Call` of a method that only describes its query."""

    def __init__(self, describe: Callable[Concatenate[Any, Arguments], Query[Answer]]) -> None:
        self._describe = describe
        # For `help`: the connection stands in the place of `self`.
        signature = inspect.signature(describe)
        connection = inspect.Parameter("connection", inspect.Parameter.POSITIONAL_ONLY)
        parameters = [connection, *list(signature.parameters.values())[1:]]
        self._signature = signature.replace(parameters=parameters, return_annotation=inspect.Signature.empty)

    def __get__(self, schema: object, _: type) -> Call[Arguments, Answer]:
        def run(connection: Any, /, *args: Arguments.args, **kwargs: Arguments.kwargs) -> Any:
            query = self._describe(schema, *args, **kwargs)
            is_async = isinstance(connection, psycopg.AsyncConnection)
            return _run_async(connection, query) if is_async else _run(connection, query)

        run.__name__ = run.__qualname__ = self._describe.__name__
        run.__doc__ = self._describe.__doc__
        run.__signature__ = self._signature  # type: ignore[attr-defined]
        return cast("Call[Arguments, Answer]", run)
