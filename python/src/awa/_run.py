"""Runs one description of a call on any supported connection, and translates the server's errors."""

from __future__ import annotations

import asyncio
import inspect
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Concatenate, Generic, ParamSpec, Protocol, TypeVar, cast, overload

from ._drivers import Rows, Statement, async_driver, sync_driver
from ._errors import Busy, Error, NotReady, Refused, driver_error, sqlstate
from ._own_key import OWN_KEY
from ._protocol import encodable

Arguments = ParamSpec("Arguments")
Answer = TypeVar("Answer")
Answer_co = TypeVar("Answer_co", covariant=True)

_MIGRATE = "run `awa migrate` with your newest Awa version, or select the right schema with awa.Schema(name)"
_GRANT = "run `awa grants producer --to ROLE | psql`, or grant `reader` to query jobs, or `worker` to change jobs or schedules"
# The meaning of SQLSTATEs and their classes, and advice for messages that have none.
_MEANINGS: dict[str, tuple[type[Error], str]] = {
    "22": (Refused, ""),  # data_exception
    "25001": (Refused, ""),  # active_sql_transaction
    "55P03": (Busy, "another transaction holds the lock: roll back, and try again"),  # lock_not_available
    "40P01": (Busy, "roll back, and try again"),  # deadlock_detected
    "55000": (NotReady, ""),  # object_not_in_prerequisite_state
    "42883": (NotReady, _MIGRATE),  # undefined_function
    "3F000": (NotReady, _MIGRATE),  # invalid_schema_name
    "42501": (NotReady, _GRANT),  # insufficient_privilege
}


@contextmanager
def _translated(statement: Statement) -> Iterator[None]:
    try:
        yield
    except Exception as error:
        cause = driver_error(error)
        state = sqlstate(cause) if cause else ""
        known = _MEANINGS.get(state) or _MEANINGS.get(state[:2])
        if known is None:
            raise
        meaning, advice = known
        if diag := getattr(cause, "diag", None):
            said, detail = diag.message_primary, diag.message_detail
        else:
            said, detail = getattr(cause, "message", None), getattr(cause, "detail", None)
        said = said or str(cause)
        if OWN_KEY in said:
            raise Refused(OWN_KEY) from error
        if "run `awa " in said:
            advice = ""
        elif advice == _GRANT and "signal_at" in said:
            advice = "no access level includes it: run `grant execute on function SCHEMA.signal_at(text, jsonb) to ROLE`"
        elif advice == _GRANT and said.endswith(" send"):
            advice = "no access level includes it: run `grant execute on function SCHEMA.send(text, jsonb, text) to ROLE`"
        culprit = statement.unstorable_json() if state in ("22P02", "22P05") else None
        raise meaning(": ".join(filter(None, [culprit, said, detail, advice]))) from error


@dataclass(frozen=True)
class Query(Generic[Answer]):
    """One statement, and the function that makes the answer of its rows."""

    statement: Statement
    read: Callable[[Rows], Answer]
    is_final: Callable[[Answer], bool] = lambda _: True
    wait: float = 0
    """For how many seconds the statement is repeated until its answer is final."""


def _pauses(wait: float) -> Iterator[float]:
    """Yield growing pauses until ``wait`` seconds have passed."""
    until, pause = time.monotonic() + wait, 0.01
    while (left := until - time.monotonic()) > 0:
        yield min(pause, left)
        pause = min(pause * 2, 0.25)


def _checked(statement: Statement) -> Statement:
    """Reject text that PostgreSQL cannot receive, for which each driver raises a different error."""
    for name, value in statement.parameters.items():
        for text in value if isinstance(value, list) else [value]:
            if isinstance(text, str) and "\0" in text:
                raise Refused(f"{name} holds a control character: PostgreSQL cannot store NUL")
            if isinstance(text, str) and not text.isascii() and encodable(text) != text:
                raise Refused(f"{name} holds an unpaired surrogate, which is not valid in UTF-8")
    return statement


def _run(connection: object, query: Query[Answer]) -> Answer:
    send = sync_driver(connection)
    with _translated(query.statement):
        answer = query.read(send(connection, _checked(query.statement)))
        for pause in _pauses(query.wait):
            if query.is_final(answer):
                break
            time.sleep(pause)
            answer = query.read(send(connection, query.statement))
        return answer


async def _run_async(send: Callable[[Any, Statement], Awaitable[Rows]], connection: object, query: Query[Answer]) -> Answer:
    with _translated(query.statement):
        answer = query.read(await send(connection, _checked(query.statement)))
        for pause in _pauses(query.wait):
            if query.is_final(answer):
                break
            await asyncio.sleep(pause)
            answer = query.read(await send(connection, query.statement))
        return answer


# These match by shape, so that type checking needs none of the supported libraries.
class _AsyncConnection(Protocol):
    async def close(self) -> None: ...


class _Connection(Protocol):
    def close(self) -> None: ...


class Call(Protocol[Arguments, Answer_co]):
    """A function whose first argument is a connection. Await it if the connection is async."""

    @overload
    def __call__(
        self, connection: _AsyncConnection, /, *args: Arguments.args, **kwargs: Arguments.kwargs
    ) -> Coroutine[Any, Any, Answer_co]: ...
    @overload
    def __call__(self, connection: _Connection, /, *args: Arguments.args, **kwargs: Arguments.kwargs) -> Answer_co: ...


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
            send = async_driver(connection)
            return _run_async(send, connection, query) if send else _run(connection, query)

        run.__name__ = run.__qualname__ = self._describe.__name__
        run.__doc__ = self._describe.__doc__
        run.__signature__ = self._signature  # type: ignore[attr-defined]
        return cast("Call[Arguments, Answer]", run)
