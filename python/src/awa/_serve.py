"""Runs many jobs at once for `awa work --reuse --handshake`. docs/reference/handshake.md has the protocol.

The main thread runs the event loop, with one task per async job. Another thread reads the worker's lines, so
that a job which blocks the loop can neither hide a stop nor hold up synchronous jobs.
"""

import asyncio
import inspect
import json
import logging
import os
import signal
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import closing
from contextvars import ContextVar, copy_context
from dataclasses import dataclass
from functools import partial
from queue import SimpleQueue
from typing import NoReturn

from . import _django
from ._attempt import CURRENT, Attempt, Handler, attempt_of
from ._complete import EventLoop, complete_async, reject_lazy
from ._protocol import (
    Response,
    encodable,
    flush_output,
    handler_of,
    print_traceback,
    response_to,
    take_input,
    take_response_descriptor,
    traceback_of,
)

# The worker's --concurrency and --processes set the real limit.
_CONCURRENCY = 1_000_000
# Seconds after which an event loop that runs no callback counts as blocked.
_BLOCKED_AFTER = 0.1


@dataclass
class _Run:
    """One job in this process."""

    id: int
    attempt: Attempt
    # Returns what to await. Unset while the job is on a thread.
    begin: Callable[[], object] | None = None
    task: "asyncio.Task[None] | None" = None
    is_cancellable: bool = False

    def enter(self) -> None:
        CURRENT.set(self.attempt)
        _RUN.set(self)

    def cancel(self) -> None:
        if self.is_cancellable and self.task:
            self.is_cancellable = False
            self.task.cancel()


_RUN: ContextVar[_Run] = ContextVar("awa.run")


def is_handshake_requested() -> bool:
    return "AWA_HANDSHAKE" in os.environ


def serve(handlers: Mapping[str, Handler], queues: Iterable[str] = ()) -> None:
    """Report ready, and run jobs until the worker closes the input."""
    del os.environ["AWA_HANDSHAKE"]
    responses = take_response_descriptor()
    if responses is None:
        raise SystemExit("--handshake needs the descriptor in AWA_RESPONSE_FD, which a wrapper has closed")
    with closing(EventLoop()) as loop:
        try:
            loop.run(_serve(handlers, responses, sorted(queues)))
        except BaseException:
            # `sys.exit` in a task that a handler started. Cancelling the jobs would make them all fail.
            _crash()


async def _serve(handlers: Mapping[str, Handler], responses: int, queues: list[str]) -> None:
    server = _Server(handlers, responses)
    log = _AttemptLog(server)
    logging.getLogger().addHandler(log)
    threading.Thread(target=server.read, args=[take_input()], name="awa-input").start()
    flush_output()
    server.send({"ready": True, "concurrency": _CONCURRENCY, "queues": queues})
    if threading.current_thread() is threading.main_thread():
        # The worker releases the jobs of a process that its own stop signal has killed.
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    await server.closed.wait()
    logging.getLogger().removeHandler(log)


def _exit(code: int) -> NoReturn:
    flush_output()
    os._exit(code)


def _crash() -> NoReturn:
    print_traceback()
    _exit(1)


def _crash_if_failed(task: "asyncio.Task[None]") -> None:
    try:
        task.result()
    except BaseException:
        _crash()


def _batches(descriptor: int) -> Iterator[list[bytearray]]:
    """Yield the lines that have arrived together."""
    buffer = bytearray()
    while data := os.read(descriptor, 1 << 16):
        buffer += data
        if b"\n" in data:
            *lines, buffer = buffer.split(b"\n")
            yield lines


class _Server:
    def __init__(self, handlers: Mapping[str, Handler], responses: int) -> None:
        self.handlers, self.responses, self.process = handlers, responses, os.getpid()
        self.loop, self.closed = asyncio.get_running_loop(), asyncio.Event()
        # Each job starts with the context variables that the application set, such as its decimal precision.
        self.context = copy_context()
        self.runs: dict[int, _Run] = {}
        self.sending = threading.RLock()
        # A ThreadPoolExecutor learns only after the response that a thread is idle, and so starts too many.
        self.for_threads: SimpleQueue[_Run | None] = SimpleQueue()
        self.idle_threads = threading.Semaphore(0)
        # Cleared while a callback waits for the loop.
        self.is_responsive = threading.Event()
        self.is_responsive.set()

    def send(self, message: Mapping[str, object], result: bytes = b"") -> None:
        # A child that a handler has forked must not write to the worker.
        if os.getpid() != self.process:
            return
        line = json.dumps(message).encode()
        unsent = memoryview(line[:-1] + b',"result":' + result + b"}\n" if result else line + b"\n")
        with self.sending:
            try:
                while unsent:
                    unsent = unsent[os.write(self.responses, unsent) :]
            except OSError:
                _crash()

    def respond(self, run: _Run, failure: Response | None) -> None:
        flush_output()
        del self.runs[run.id]
        self.send({"id": run.id, **(failure or {"exit": 0})}, b"" if failure else run.attempt._result)

    def read(self, descriptor: int) -> None:
        try:
            for lines in _batches(descriptor):
                messages = [json.loads(line) for line in lines]
                self.start([_Run(job["id"], attempt_of(job)) for job in messages if "job" in job])
                for message in messages:
                    if "stop" in message and (run := self.runs.get(message["id"])):
                        self.stop(run)
        except Exception:
            _crash()
        if self.runs:
            # The worker has died, and another will run these jobs.
            _exit(1)
        self.for_threads.put(None)
        self.loop.call_soon_threadsafe(self.closed.set)

    def start(self, runs: list[_Run]) -> None:
        for_loop = []
        for run in runs:
            self.runs[run.id] = run
            handler = self.handlers.get(run.attempt.kind)
            if inspect.iscoroutinefunction(handler):
                run.begin = partial(handler, run.attempt)
                for_loop.append(run)
                continue
            if not self.idle_threads.acquire(blocking=False):
                threading.Thread(target=self.run_thread, name=_django.JOB_THREAD).start()
            self.for_threads.put(run)
        if for_loop:
            self.loop.call_soon_threadsafe(self.create_tasks, for_loop, context=self.context.copy())

    def stop(self, run: _Run) -> None:
        run.attempt._known().is_stopping = True
        self.send({"id": run.id, "blocked" if run.begin and self.is_blocked(run) else "stopping": True})

    def is_blocked(self, run: _Run) -> bool:
        """Cancel the job's task, and return whether another task keeps the loop from running."""
        self.loop.call_soon_threadsafe(run.cancel)
        if self.is_responsive.is_set():
            self.is_responsive.clear()
            self.loop.call_soon_threadsafe(self.is_responsive.set)
            self.is_responsive.wait(_BLOCKED_AFTER)
        blocker = None if self.is_responsive.is_set() else asyncio.current_task(self.loop)
        return blocker not in (None, run.task)

    def run_thread(self) -> None:
        try:
            while run := self.for_threads.get():
                self.context.copy().run(self.run_sync, run)
        except BaseException:
            _crash()
        # Passes the order to exit on to the next thread.
        self.for_threads.put(None)

    def run_sync(self, run: _Run) -> None:
        run.enter()
        returned, failure = None, None
        _django.refresh_this_thread(check=True)
        try:
            returned = handler_of(self.handlers, run.attempt.kind)(run.attempt)
            reject_lazy(returned)
        except BaseException as error:
            failure = response_to(error)
        self.leave_fork()
        _django.refresh_this_thread(check=False)
        self.idle_threads.release()
        if inspect.isawaitable(returned) or isinstance(returned, Future):
            run.begin = lambda: returned
            self.loop.call_soon_threadsafe(self.create_tasks, [run])
        else:
            self.respond(run, failure)

    def create_tasks(self, runs: list[_Run]) -> None:
        for run in runs:
            run.task = self.loop.create_task(self.run_async(run))
            # A job whose task has failed would never be answered.
            run.task.add_done_callback(_crash_if_failed)

    async def run_async(self, run: _Run) -> None:
        run.enter()
        failure: Response | None = None
        async with _django.own_connections():
            run.is_cancellable = True
            if run.attempt.is_stopping:
                self.loop.call_soon(run.cancel)
            try:
                await complete_async(run.begin and run.begin())
            except BaseException as error:
                if run.attempt.is_stopping and isinstance(error, asyncio.CancelledError):
                    self.send({"id": run.id, "log": f"The job was stopped here:\n{traceback_of(error)}"})
                    failure = {"exit": 1}
                else:
                    failure = response_to(error)
            run.is_cancellable = False
            self.leave_fork()
        self.respond(run, failure)

    def leave_fork(self) -> None:
        """If the handler forked and its child returned too, end the child."""
        if os.getpid() != self.process:
            _exit(0)


class _AttemptLog(logging.Handler):
    """Sends each record to the log of the attempt that it was written for."""

    def __init__(self, server: _Server) -> None:
        super().__init__()
        self.server = server
        self.setFormatter(logging.Formatter("%(levelname)s %(name)s: %(message)s"))

    def emit(self, record: logging.LogRecord) -> None:
        # Any handler on the root logger turns off the one that prints warnings by default.
        last_resort = logging.lastResort
        if last_resort and logging.getLogger().handlers == [self] and record.levelno >= last_resort.level:
            last_resort.handle(record)
        run = _RUN.get(None)
        if run is None or record.name in _django.TASK_LOGGERS:
            return
        try:
            self.server.send({"id": run.id, "log": encodable(self.format(record))})
        except Exception:
            self.handleError(record)
