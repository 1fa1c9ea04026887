"""Runs the calls that async tasks send to threads, as with ``asyncio.to_thread``."""

import os
import threading
from collections import deque
from collections.abc import Callable
from concurrent import futures
from contextlib import AbstractContextManager
from functools import partial
from typing import Any

from . import _django, _queries

# The size of asyncio's own default executor.
_CAPACITY = min(32, (getattr(os, "process_cpu_count", os.cpu_count)() or 1) + 4)
# How many abandoned calls get a replacement thread. Each may hold a connection.
_ABANDONED_MAX = 64


class _Call(futures.Future[Any]):
    def __init__(self, work: Callable[[], object], on_abandoned: "Callable[[_Call], None]") -> None:
        super().__init__()
        self._work = work
        self._on_abandoned = on_abandoned

    def cancel(self) -> bool:
        """asyncio calls this when it stops waiting for the result, but a running call continues."""
        if super().cancel():
            return True
        self._on_abandoned(self)
        return False

    def run(self) -> None:
        if self.set_running_or_notify_cancel():
            try:
                self.set_result(self._work())
            except BaseException as error:  # noqa: BLE001
                self.set_exception(error)


class DefaultExecutor(futures.ThreadPoolExecutor):
    """Like asyncio's, but a call that nothing awaits any more frees its capacity. Otherwise a few hung calls would block all tasks."""

    def __init__(self) -> None:
        # asyncio requires this base class, whose own threads are never started.
        super().__init__()
        self._changed = threading.Condition()
        self._waiting: deque[_Call] = deque()
        self._abandoned: set[_Call] = set()
        self._runners: set[threading.Thread] = set()
        self._idle = 0
        self._is_shut_down = False

    @property
    def is_clogged(self) -> bool:
        """Whether the process should be replaced. This comes early enough for its other tasks to finish."""
        return len(self._abandoned) >= _ABANDONED_MAX // 2

    def submit(self, fn: Callable[..., object], /, *args: object, **kwargs: object) -> "futures.Future[Any]":
        call = _Call(partial(fn, *args, **kwargs), self._abandon)
        with self._changed:
            if self._is_shut_down:
                raise RuntimeError("cannot schedule new futures after shutdown")
            self._waiting.append(call)
            self._wake_runner()
        return call

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        with self._changed:
            self._is_shut_down = True
            self._changed.notify_all()
            for call in self._waiting if cancel_futures else ():
                call.cancel()
            if wait:
                self._changed.wait_for(lambda: not self._runners)

    def _abandon(self, call: _Call) -> None:
        with self._changed:
            if call.running():
                self._abandoned.add(call)
                self._wake_runner()

    def _runners_max(self) -> int:
        return _CAPACITY + min(len(self._abandoned), _ABANDONED_MAX)

    def _wake_runner(self) -> None:
        self._changed.notify()
        if len(self._waiting) > self._idle and len(self._runners) < self._runners_max():
            runner = threading.Thread(target=self._run, name=f"asyncio_{len(self._runners)}")
            runner.start()
            self._runners.add(runner)

    def _run(self) -> None:
        while call := self._next():
            call.run()
            with self._changed:
                self._abandoned.discard(call)
            # An idle thread must not keep the result alive.
            del call

    def _next(self) -> _Call | None:
        """Wait for a call. Return ``None`` if this thread is no longer needed."""
        with self._changed:
            self._idle += 1
            self._changed.wait_for(lambda: self._waiting or self._is_shut_down or len(self._runners) > self._runners_max())
            self._idle -= 1
            if self._waiting and len(self._runners) <= self._runners_max():
                return self._waiting.popleft()
            self._runners.remove(threading.current_thread())
            self._changed.notify_all()
            return None


def run_in_executor(submit: Callable[..., object], /, executor: object, func: Callable[..., object], *args: object) -> object:
    """Wrap the event loop's method, so that an attempt knows which threads work for it, and no call inherits another's connections."""
    # The application's own executors may guarantee that the next call gets the same thread, and so the same session.
    if executor is None:
        func = partial(_run_within, _django.isolated_call(), func)
    owner = _queries.current_owner()
    # Other executors may pickle the function.
    has_threads = isinstance(executor, futures.ThreadPoolExecutor) and not isinstance(executor, getattr(futures, "InterpreterPoolExecutor", ()))
    if owner is None or not (executor is None or has_threads):
        return submit(executor, func, *args)
    is_cleanup = bool(owner.stop and owner.stop.is_unwinding)
    threads = owner.executor_threads

    def run() -> object:
        token = _queries.OWNER.set(owner)
        # If a task starts its cleanup and doesn't wait for it, that is background work.
        if not is_cleanup:
            threads.add(threading.get_ident())
        try:
            return func(*args)
        finally:
            threads.discard(threading.get_ident())
            _queries.OWNER.reset(token)

    return submit(executor, run)


def _run_within(manager: AbstractContextManager[None], func: Callable[..., object], *args: object) -> object:
    with manager:
        return func(*args)
