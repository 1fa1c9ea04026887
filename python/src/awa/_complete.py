"""Finishes the work that a handler's return value stands for."""

import asyncio
import concurrent.futures
import inspect
from collections.abc import AsyncGenerator, Awaitable, Generator
from functools import partial
from typing import TypeVar

from ._queries import OWNER
from ._threads import run_in_executor

Value = TypeVar("Value")


class EventLoop:
    """The process's event loop. It is created on first use, and runs only while there is something to await."""

    def __init__(self, executor: concurrent.futures.ThreadPoolExecutor | None = None) -> None:
        self._executor = executor
        self._loop: asyncio.AbstractEventLoop | None = None

    def run(self, awaitable: Awaitable[Value]) -> Value:
        if self._loop is None:
            self._loop = asyncio.new_event_loop()
            self._loop.run_in_executor = partial(run_in_executor, self._loop.run_in_executor)  # type: ignore[method-assign, assignment]
            if self._executor:
                self._loop.set_default_executor(self._executor)
        return self._loop.run_until_complete(awaitable)

    def close(self) -> None:
        """Cancel the remaining tasks and let them clean up, as ``asyncio.run`` does."""
        if self._loop is None or self._loop.is_closed():
            return
        tasks = asyncio.all_tasks(self._loop)
        for task in tasks:
            task.cancel()
        if tasks:
            self.run(asyncio.wait(tasks))
        self.run(self._loop.shutdown_asyncgens())
        self.run(self._loop.shutdown_default_executor())
        self._loop.close()


def complete(result: object, loop: EventLoop) -> None:
    """Wait for a handler's result if it is an awaitable or a future, and raise if it is a generator.

    This inspects the result instead of the handler, because partials, decorators and callable objects
    hide what kind of function they call.
    """
    while True:
        if inspect.isawaitable(result):
            inner = loop.run(result)
        elif isinstance(result, concurrent.futures.Future):
            inner = result.result()
        else:
            break
        # Some awaitables, such as connection pools, resolve to themselves.
        if inner is result:
            break
        result = inner
    reject_lazy(result)


async def complete_async(result: object) -> None:
    """Like :func:`complete`, on the running event loop."""
    while True:
        if inspect.isawaitable(result):
            inner = await result
        elif isinstance(result, concurrent.futures.Future):
            inner = await _outcome_of(result)
        else:
            break
        if inner is result:
            break
        result = inner
    reject_lazy(result)


async def _outcome_of(future: "concurrent.futures.Future[object]") -> object:
    waiting = asyncio.wrap_future(future)
    try:
        return await asyncio.shield(waiting)
    except asyncio.CancelledError:
        if future.cancel():
            raise
    # The work is running in a thread or process, so the job has not stopped before that has.
    if details := OWNER.get():
        # That work has not seen the stop, so its success stands.
        details.was_cancelled = False
    return await waiting


def reject_lazy(result: object) -> None:
    # `contextlib.contextmanager` wraps a generator and keeps it in `gen`.
    lazy = getattr(result, "gen", None) if type(result).__module__ == "contextlib" else result
    if isinstance(lazy, (Generator, AsyncGenerator, map, filter)):
        raise TypeError(
            f"the handler returned a lazy {type(lazy).__name__} object, whose code has not run: "
            "use a function or coroutine without `yield`"
        )
