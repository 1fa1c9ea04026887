"""The application's hooks: a lifespan for each worker process, and a wrapper around each attempt."""

import asyncio
import inspect
import sys
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import (
    AbstractAsyncContextManager,
    AbstractContextManager,
    AsyncExitStack,
    asynccontextmanager,
    contextmanager,
)
from contextvars import Context, copy_context
from typing import Any

from ._attempt import Attempt
from ._complete import EventLoop
from ._enqueue_hooks import ENQUEUE_HOOKS
from ._protocol import crash_if_failed

Lifespan = Callable[[], AbstractAsyncContextManager[object]]
Wrapper = Callable[[Attempt], AbstractContextManager[object]]

LIFESPANS: list[Lifespan] = []
WRAPPERS: list[Wrapper] = []


def lifespan(function: Callable[[], AsyncIterator[object]] | Lifespan, /) -> Lifespan:
    """Register an async generator that sets up each worker process before its ``yield``, and cleans up after it.

    It runs on the event loop of async tasks, so it can open their pools and clients. The process takes no jobs
    until it has yielded. A function that returns an async context manager works too, and is what this returns.
    """
    if inspect.isgeneratorfunction(inspect.unwrap(function)) or inspect.iscoroutinefunction(function):
        raise TypeError("a lifespan must be an `async def` function with one `yield`")
    hook: Any = asynccontextmanager(function) if inspect.isasyncgenfunction(function) else function
    LIFESPANS.append(hook)
    return LIFESPANS[-1]


def around_attempt(function: Callable[[Attempt], Iterator[object]] | Wrapper, /) -> Wrapper:
    """Register a generator that takes the :class:`awa.Attempt`, and whose ``yield`` runs the handler.

    It runs in the handler's thread and context, for synchronous and async handlers alike. The ``yield`` raises
    what the handler raised. The wrapper can raise something else instead, but cannot turn a failure into a
    success. A function that returns a context manager works too, and is what this returns.
    """
    if inspect.isasyncgenfunction(inspect.unwrap(function)) or inspect.iscoroutinefunction(function):
        raise TypeError("a wrapper also runs around synchronous tasks, so it must be a plain `def` with one `yield`")
    hook: Any = contextmanager(function) if inspect.isgeneratorfunction(function) else function
    WRAPPERS.append(hook)
    return WRAPPERS[-1]


def forget_broken_hooks() -> None:
    """Remove the hooks of modules whose import has failed."""
    LIFESPANS[:] = filter(_is_imported, LIFESPANS)
    WRAPPERS[:] = filter(_is_imported, WRAPPERS)
    ENQUEUE_HOOKS[:] = [hook for hook in ENQUEUE_HOOKS if _is_imported(hook.describe)]


def _is_imported(hook: object) -> bool:
    module = getattr(hook, "__module__", None)
    return module is None or module in sys.modules


@contextmanager
def lifespans(loop: EventLoop) -> Iterator[None]:
    """Keep the lifespans open during the block, which inherits the context variables that they set."""
    if not LIFESPANS:
        yield
        return
    started, is_over, holders = asyncio.Queue[Context](), asyncio.Event(), []

    # Task groups and cancel scopes must be left by the task that entered them.
    async def hold() -> None:
        async with AsyncExitStack() as stack:
            for hook in LIFESPANS:
                await stack.enter_async_context(hook())
            started.put_nowait(copy_context())
            await is_over.wait()

    async def start() -> Context:
        holders.append(asyncio.create_task(hold()))
        holders[0].add_done_callback(crash_if_failed)
        return await started.get()

    for variable, value in loop.run(start()).items():
        variable.set(value)
    try:
        yield
    finally:
        is_over.set()
        loop.run(holders[0])
