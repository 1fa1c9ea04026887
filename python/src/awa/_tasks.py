"""Typed tasks: functions whose arguments and return value travel as a job's args and result."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable, Coroutine, Mapping, Sequence
from copy import copy
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import cached_property, update_wrapper
from pathlib import Path
from typing import TYPE_CHECKING, Any, Generic, Literal, ParamSpec, Protocol, TypedDict, TypeVar, cast, overload

from ._attempt import Attempt, GiveUp, Handler, Unsupported
from ._backoff import Backoff, check_backoff, use_backoff
from ._checks import InvalidArgument, described
from ._chunks import Chunk, Collector
from ._codec import decode, encode, hints_of
from ._keys import KeyTemplate
from ._parameters import known_arguments
from ._run import Query, call
from ._schema import Enqueued, Job, Schema

if TYPE_CHECKING:
    from typing_extensions import Unpack

    from ._run import _AsyncConnection, _Connection

Arguments = ParamSpec("Arguments")
Item = TypeVar("Item")
Returned = TypeVar("Returned")
Value = TypeVar("Value")


@dataclass
class Registration:
    """What a worker needs to serve one job kind."""

    function: str
    handler: Handler
    queues: set[str]
    prepare: Callable[[], object] = lambda: None
    """Raises if the handler could run no job."""
    deadline: timedelta | None = None
    chunk: Chunk | None = None


REGISTRY: dict[str, Registration] = {}


class Options(TypedDict, total=False):
    """The options of :class:`awa.Job`, and the ``schema`` of the installation."""

    schema: str
    queue: str
    key: str | None
    until: Literal["started", "in_turn", "replaced", "done", "period", "forever"] | None
    period: timedelta | None
    deadline: timedelta | None
    expires_in: timedelta | None
    priority: int
    run_at: datetime | None
    max_attempts: int
    shard: int
    metadata: Mapping[str, Any] | None
    tags: list[str] | tuple[str, ...] | None
    on_failure: Job | None
    on_cancel: bool


@dataclass(frozen=True)
class TaskResult(Generic[Value]):
    """Like :class:`awa.Result`, with the value as the task returned it."""

    state: Literal["pending", "completed", "failed", "cancelled"]
    value: Value | None
    error: str | None


class Task(Generic[Arguments, Returned, Value]):
    """A function that :func:`awa.task` has registered. Calling it runs the function here and now."""

    def __init__(
        self, function: Callable[Arguments, Returned], kind: str, backoff: Backoff | None = None, collector: Collector | None = None
    ) -> None:
        update_wrapper(self, function, updated=())
        self._collector = collector
        if collector:
            function = cast("Callable[Arguments, Returned]", collector.for_one_item())
        self._function, self._signature = function, inspect.signature(function)
        self._template, self._schema = Job("default", kind), Schema("awa")
        self._backoff = backoff
        self._key: KeyTemplate | None = None
        for parameter in self._signature.parameters.values():
            if parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
                raise TypeError(f"{kind} cannot be a task: it takes {parameter}, and a job's args need names")

    @property
    def kind(self) -> str:
        return self._template.kind

    @property
    def queue(self) -> str:
        return self._template.queue

    def __repr__(self) -> str:
        return f"<task {self.kind} of queue {self.queue}>"

    def __call__(self, /, *args: Arguments.args, **kwargs: Arguments.kwargs) -> Returned:
        return self._function(*args, **kwargs)

    def using(self, **options: Unpack[Options]) -> Task[Arguments, Returned, Value]:
        """Return a copy that enqueues with other options, such as ``run_at``. A ``key`` is used as it is, not as a template."""
        if unknown := options.keys() - Options.__annotations__.keys():
            raise InvalidArgument(f"{min(unknown)} is not an option: use {', '.join(Options.__annotations__)}")
        task, settings = copy(self), dict[str, Any](options)
        if "schema" in settings:
            task._schema = Schema(settings.pop("schema"))
        if "key" in settings:
            task._key = None
        task._template = replace(self._template, **settings)
        return task

    def job(self, /, *args: Arguments.args, **kwargs: Arguments.kwargs) -> Job:
        """Describe a call as a job, for functions such as :func:`awa.enqueue_many` and :func:`awa.batch`."""
        try:
            given = self._signature.bind(*args, **kwargs).arguments
        except TypeError as error:
            raise InvalidArgument(f"{self.kind}: {error}") from None
        encoded = {name: encode(value, self._hints.get(name, Any), name) for name, value in given.items()}
        key = self._key.render(known_arguments(self._function, args, kwargs)) if self._key else self._template.key
        return replace(self._template, args=encoded, key=key)

    @overload
    def enqueue(
        self, connection: _AsyncConnection, /, *args: Arguments.args, **kwargs: Arguments.kwargs
    ) -> Coroutine[Any, Any, Enqueued]: ...
    @overload
    def enqueue(self, connection: _Connection, /, *args: Arguments.args, **kwargs: Arguments.kwargs) -> Enqueued: ...
    def enqueue(self, connection: Any, /, *args: Arguments.args, **kwargs: Arguments.kwargs) -> Any:
        """Enqueue a call in the connection's transaction. Await it if the connection is async."""
        return self._enqueue(connection, self.job(*args, **kwargs))

    @overload
    def result(
        self, connection: _AsyncConnection, /, handle: str, *, wait: timedelta = ...
    ) -> Coroutine[Any, Any, TaskResult[Value]]: ...
    @overload
    def result(self, connection: _Connection, /, handle: str, *, wait: timedelta = ...) -> TaskResult[Value]: ...
    def result(self, connection: Any, /, handle: str, *, wait: timedelta = timedelta(0)) -> Any:
        """Like :func:`awa.result`, for a job of this task that :func:`awa.track` enqueued."""
        return self._result(connection, handle, wait)

    @call
    def _enqueue(self, job: Job) -> Query[Enqueued]:
        return self._schema._enqueue_one(job)

    @call
    def _result(self, handle: str, wait: timedelta) -> Query[TaskResult[Any]]:
        query = self._schema._result(handle, wait)

        def read(rows: list[tuple[Any, ...]]) -> TaskResult[Any]:
            raw = query.read(rows)
            value = decode(raw.value, self._hints.get("return", Any), "the result") if raw.value is not None else None
            return TaskResult(raw.state, value, raw.error)

        return Query(query.statement, read, lambda result: result.state != "pending", query.wait)

    @cached_property
    def _hints(self) -> dict[str, Any]:
        # Not before the first use: annotations may name classes that are defined after the function.
        hints = self._collector.hints() if self._collector else hints_of(self._function)
        for name, parameter in self._signature.parameters.items():
            if parameter.default is None and name in hints:
                hints[name] = hints[name] | None
        return hints

    def _handle(self, attempt: Attempt) -> object:
        returned = self._call(attempt)
        if inspect.isawaitable(returned):
            return self._finish(attempt, returned)
        self._store(attempt, returned)
        return None

    async def _handle_async(self, attempt: Attempt) -> None:
        await self._finish(attempt, self._call(attempt))

    async def _finish(self, attempt: Attempt, returned: Any) -> None:
        self._store(attempt, await returned)

    def _call(self, attempt: Attempt) -> object:
        use_backoff(attempt, self._backoff)
        args = attempt.args
        try:
            if not isinstance(args, dict):
                raise TypeError(f"they must be a JSON object, not {described(args)}")
            named = {name: decode(data, self._hints.get(name, Any), name) for name, data in args.items()}
            unnamed = [p for p in self._signature.parameters.values() if p.kind is p.POSITIONAL_ONLY]
            bound = self._signature.bind(*[named.pop(p.name) for p in unnamed if p.name in named], **named)
        except TypeError as error:
            # During a rolling deploy, another worker may have the matching signature.
            raise Unsupported(f"the args do not fit {self.kind}: {error}") from error
        if self._collector:
            return self._collector.join(*bound.args)
        return self._function(*bound.args, **bound.kwargs)

    def _store(self, attempt: Attempt, value: object) -> None:
        if value is None:
            return
        try:
            attempt.set_result(encode(value, self._hints.get("return", Any), "the return value"))
        except InvalidArgument as error:
            # A retry would repeat the work and fail again.
            raise GiveUp(f"{self.kind} has run, but {error}") from None


class _Decorator(Protocol):
    @overload
    def __call__(
        self, function: Callable[Arguments, Coroutine[Any, Any, Value]], /
    ) -> Task[Arguments, Coroutine[Any, Any, Value], Value]: ...
    @overload
    def __call__(self, function: Callable[Arguments, Value], /) -> Task[Arguments, Value, Value]: ...


class _ChunkDecorator(Protocol):
    @overload
    def __call__(
        self, function: Callable[[list[Item]], Coroutine[Any, Any, None]], /
    ) -> Task[[Item], Coroutine[Any, Any, None], None]: ...
    @overload
    def __call__(
        self, function: Callable[[list[Item]], Coroutine[Any, Any, Sequence[Value | BaseException] | None]], /
    ) -> Task[[Item], Coroutine[Any, Any, Value], Value]: ...


@overload
def task(
    function: Callable[Arguments, Coroutine[Any, Any, Value]], /
) -> Task[Arguments, Coroutine[Any, Any, Value], Value]: ...
@overload
def task(function: Callable[Arguments, Value], /) -> Task[Arguments, Value, Value]: ...
@overload
def task(*, kind: str | None = None, backoff: Backoff | None = None, **options: Unpack[Options]) -> _Decorator: ...
@overload
def task(*, chunk: Chunk, kind: str | None = None, backoff: Backoff | None = None, **options: Unpack[Options]) -> _ChunkDecorator: ...
def task(
    function: Any = None,
    /,
    *,
    kind: str | None = None,
    backoff: Backoff | None = None,
    chunk: Chunk | None = None,
    **options: Unpack[Options],
) -> Any:
    """Register a function or coroutine function as a task, which ``python -m awa work MODULE`` runs.

    ``kind`` defaults to the function's dotted path; set it so that waiting jobs survive a rename. The other
    options are those of :class:`awa.Job`, and ``queue`` defaults to ``"default"``. A ``deadline`` replaces the
    worker's default of 15 minutes. A ``key`` is a format string over the parameters, such as ``"order-{order}"``.

    ``backoff`` takes the number of failed attempts, and returns the ``timedelta`` until the next, or ``None`` for
    the default. It applies to the task's exceptions, but not to missed deadlines or crashes.

    With an :class:`awa.Chunk` as ``chunk``, one call of the function handles many jobs.
    """
    check_backoff(backoff)

    def register(function: Callable[..., object]) -> Task[..., object, object]:
        if not callable(function):
            raise InvalidArgument(f"awa.task takes options by name, as in queue=\"mail\", not {described(function)}")
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(f"{function.__name__} cannot be a task: a generator's code does not run when it is called")
        path = _path_of(function)
        deadline = options.get("deadline")
        collector = None if chunk is None else Collector(function, chunk, deadline)
        made = Task[..., object, object](function, path if kind is None else kind, backoff, collector).using(**options)
        if isinstance(key := options.get("key"), str):
            made._key = KeyTemplate(key, made._function)
        handler = made._handle_async if inspect.iscoroutinefunction(function) else made._handle
        register_kind(made.kind, Registration(path, handler, {made.queue}, lambda: made._hints, deadline, chunk))
        return made

    return register if function is None else register(function)


def register_kind(kind: str, registration: Registration) -> None:
    # The same path is a module that was reloaded.
    if kind in REGISTRY and REGISTRY[kind].function != registration.function:
        raise ValueError(f"{REGISTRY[kind].function} and {registration.function} both have the kind {kind!r}")
    REGISTRY[kind] = registration


def registered_handlers() -> dict[str, Handler]:
    return {kind: registration.handler for kind, registration in list(REGISTRY.items())}


def _path_of(function: Callable[..., object]) -> str:
    module = function.__module__
    if module == "__main__":
        # The worker imports the script under its own name.
        main = sys.modules[module]
        script = Path(getattr(main, "__file__", module)).absolute().with_suffix("")
        parts = script.relative_to(Path.cwd()).parts if script.is_relative_to(Path.cwd()) else [script.name]
        module = main.__spec__.name if main.__spec__ else ".".join(parts)
    return f"{module}.{function.__qualname__}"
