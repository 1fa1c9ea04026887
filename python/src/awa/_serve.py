"""Runs many jobs at once for `awa work --reuse --handshake`. docs/reference/handshake.md has the protocol.

The main thread runs the event loop, with one task per async job. Another thread reads the worker's lines, so
that a job which blocks the loop can neither hide a stop nor hold up synchronous jobs.
"""

import asyncio
import inspect
import json
import logging
import os
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import closing, nullcontext
from contextvars import ContextVar, copy_context
from dataclasses import dataclass, field
from functools import partial
from queue import SimpleQueue
from typing import Any

from . import _django, _queries, _stacks, _threads
from ._attempt import CURRENT, Attempt, DeadlineExceeded, GiveUp, Handler, Unsupported, attempt_of
from ._complete import EventLoop, complete_async, reject_lazy
from ._execution import LOGGER, Execution, log_failure
from ._hooks import WRAPPERS, lifespans
from ._protocol import (
    RESULT_SENT_BYTES_MAX,
    Response,
    Worker,
    abandon_jobs,
    crash,
    crash_if_failed,
    encodable,
    exit_now,
    flush_output,
    handler_of,
    response_to,
    take_input,
    take_response_descriptor,
    traceback_of,
)
from ._rates import RateCalls
from ._release import ImportGuard, Release, describe
from ._signals import leave_shutdown_to_worker

# The worker's --concurrency and --processes set the real limit.
_CONCURRENCY = 1_000_000
# The interpreter and `faulthandler` begin their reports of a crash with this marker.
_CAPABILITIES = {"report_failures": True, "exits_on_eof": True, "crash_marker": "Fatal Python error"}
# Seconds after which an event loop that runs no callback counts as blocked.
_BLOCKED_AFTER = 0.1
# Seconds for which a stopped job may block the loop before the worker stops waiting for the other coroutines.
_HOPELESS_AFTER = 10


@dataclass
class Program:
    """What a process serves."""

    handlers: Mapping[str, Handler]
    queues: list[str] = field(default_factory=list)
    deadlines: dict[str, float] = field(default_factory=dict)
    """In seconds, by kind."""
    load: Callable[[str], None] = lambda _: None
    """Called for a kind that has no handler, and may add one."""

    def async_kinds(self) -> list[str]:
        # `awa.work` also accepts objects that load their handlers on demand.
        handlers = self.handlers.items() if isinstance(self.handlers, dict) else ()
        return [kind for kind, handler in handlers if isinstance(kind, str) and inspect.iscoroutinefunction(handler)]


@dataclass
class _Run:
    """One job in this process."""

    id: int
    attempt: Attempt
    # Whether the worker has asked for the job's log.
    sends_log: bool
    rates: RateCalls
    # Returns what to await. Unset while the job is on a thread.
    begin: Callable[[], object] | None = None
    task: "asyncio.Task[None] | None" = None
    is_cancellable: bool = False
    thread: int | None = None
    # Set if that thread waits for what the task raises.
    raised: "SimpleQueue[BaseException | None] | None" = None

    def __post_init__(self) -> None:
        self.execution = Execution(self.attempt)
        self.details = self.attempt._known()
        self.details.ask_for_rate = self.rates.begin

    def enter(self) -> None:
        CURRENT.set(self.attempt)
        _RUN.set(self)
        _queries.OWNER.set(self.details)
        _django.watch_connections()

    def cancel(self) -> None:
        if self.is_cancellable and self.task:
            self.is_cancellable = False
            if self.details.stop:
                self.details.stop.is_unwinding = True
            self.details.was_cancelled = True
            self.task.cancel()

    def settle(self, failure: Response | None) -> Response | None:
        """Return the attempt's failure. If it was stopped, first wait until its threads can write nothing more."""
        self.details.has_ended = True
        if self.details.was_interrupted:
            # Even if the handler caught the error, its work is neither done nor impossible.
            failure = {"exit": 1, "error": "a stop cancelled the task's query"}
        if failure and self.details.stop:
            self.details.stop.abandon()
        # Only a kill ends such a call, and the worker kills a process in which a stopped job doesn't respond.
        while failure and self.details.is_stopping and self.details.executor_threads:
            time.sleep(_BLOCKED_AFTER)
        return failure


_RUN: ContextVar[_Run] = ContextVar("awa.run")


def is_handshake_requested() -> bool:
    return "AWA_HANDSHAKE" in os.environ


def serve(program: Program) -> None:
    """Report ready, and run jobs until the worker closes the input."""
    del os.environ["AWA_HANDSHAKE"]
    descriptor = take_response_descriptor()
    if descriptor is None:
        raise SystemExit("--handshake needs the descriptor in AWA_RESPONSE_FD, which a wrapper has closed")
    worker = Worker(descriptor)
    release = Release.of_worker()
    if release:
        if changed := release.changed_import():
            worker.report_outdated(describe(changed))
            exit_now(1)
        ImportGuard(release, worker.report_outdated).install()
    jobs = take_input()
    _django.watch_connections()
    executor = _threads.DefaultExecutor()
    # A lifespan may set another default executor.
    with executor, closing(EventLoop(executor)) as loop, lifespans(loop):
        try:
            loop.run(_serve(program, release, jobs, worker, executor))
        except BaseException:
            # `sys.exit` in a task that a handler started. Cancelling the jobs would make them all fail.
            crash()


async def _serve(program: Program, release: Release | None, jobs: int, worker: Worker, executor: _threads.DefaultExecutor) -> None:
    _django.forget_cache_clients()
    server = _Server(program, release, worker, executor)
    threading.Thread(target=server.read, args=[jobs], name="awa-input").start()
    flush_output()
    leave_shutdown_to_worker()
    offer = {"queues": program.queues, "deadlines_s": program.deadlines, "shared_kinds": program.async_kinds()}
    worker.send({"ready": True, "concurrency": _CONCURRENCY, **_CAPABILITIES, **offer})
    await server.closed.wait()
    logging.getLogger().removeHandler(server.log)


def _in_background(work: Callable[..., None], *arguments: object) -> None:
    """Logging can block, as when it sends mail. The event loop and the thread that reads the worker's lines must not."""

    def run() -> None:
        try:
            work(*arguments)
        except BaseException:
            crash()

    threading.Thread(target=run, name="awa-report").start()


def _batches(descriptor: int) -> Iterator[list[bytearray]]:
    """Yield the lines that have arrived together."""
    buffer = bytearray()
    while data := os.read(descriptor, 1 << 16):
        buffer += data
        if b"\n" in data:
            *lines, buffer = buffer.split(b"\n")
            yield lines


class _Server:
    def __init__(self, program: Program, release: Release | None, worker: Worker, executor: _threads.DefaultExecutor) -> None:
        self.executor = executor
        self.program = program
        self.release = release
        self.worker = worker
        self.loop, self.loop_thread, self.closed = asyncio.get_running_loop(), threading.get_ident(), asyncio.Event()
        # Each job starts with the context variables that the application set, such as its decimal precision.
        self.context = copy_context()
        self.runs: dict[int, _Run] = {}
        self.log = _AttemptLog(worker)
        # A ThreadPoolExecutor learns only after the response that a thread is idle, and so starts too many.
        self.for_threads: SimpleQueue[_Run | None] = SimpleQueue()
        self.idle_threads = threading.Semaphore(0)
        # Cleared while a callback waits for the loop.
        self.is_responsive = threading.Event()
        self.is_responsive.set()

    def respond(self, run: _Run, failure: Response | None) -> None:
        flush_output()
        del self.runs[run.id]
        run.rates.end()
        attempt = run.attempt
        if not failure and len(attempt._result) > RESULT_SENT_BYTES_MAX:
            error = GiveUp(f"{attempt.kind} has run, but its result of {len(attempt._result)} bytes exceeds 64 KiB")
            _in_background(log_failure, logging.ERROR, "failed", error, attempt.kind, attempt.job, attempt.number)
            failure = response_to(error)
        self.worker.send({"id": run.id, **(failure or {"exit": 0})}, b"" if failure else attempt._result)

    def read(self, descriptor: int) -> None:
        try:
            for lines in _batches(descriptor):
                messages = [json.loads(line) for line in lines]
                self.start([self.run_of(job) for job in messages if "job" in job])
                for message in messages:
                    if "stop" in message and (run := self.runs.get(message["id"])):
                        self.stop(run, message)
                    elif "rate" in message and (run := self.runs.get(message["id"])):
                        run.rates.settle(message["rate"])
                    elif failed := message.get("failed"):
                        error, job = RuntimeError(failed["error"]), (failed["kind"], failed["job"], failed["attempt"])
                        _in_background(log_failure, logging.ERROR, "failed", error, *job)
        except Exception:
            crash()
        if self.runs:
            # The worker has died, or is about to kill this process.
            abandon_jobs()
        self.for_threads.put(None)
        self.loop.call_soon_threadsafe(self.closed.set)

    def run_of(self, job: Mapping[str, Any]) -> _Run:
        run = _Run(job["id"], attempt_of(job), job.get("send_log", False), RateCalls(self.worker, job["id"]))
        run.details.process_context = self.context
        return run

    def start(self, runs: list[_Run]) -> None:
        for_loop = []
        for run in runs:
            self.runs[run.id] = run
            if self.rejects(run):
                continue
            if run.sends_log and self.log not in logging.getLogger().handlers:
                logging.getLogger().addHandler(self.log)
            handler = self.program.handlers.get(run.attempt.kind)
            if inspect.iscoroutinefunction(handler):
                run.begin = partial(handler, run.attempt)
                for_loop.append(run)
                continue
            if not self.idle_threads.acquire(blocking=False):
                threading.Thread(target=self.run_thread, name=_django.JOB_THREAD).start()
            self.for_threads.put(run)
        if for_loop:
            self.loop.call_soon_threadsafe(self.create_tasks, for_loop, context=self.context.copy())

    def rejects(self, run: _Run) -> bool:
        """Return a job with one attempt unstarted if the code has changed, because a rejected import would fail it."""
        if self.release and run.details.max_attempts == 1 and (changed := self.release.changed_source()):
            self.worker.report_outdated(describe(changed))
            self.respond(run, response_to(Unsupported(describe(changed))))
            return True
        return False

    def stop(self, run: _Run, message: Mapping[str, Any]) -> None:
        """Report where the job is, and only then tell it to stop, so that its response comes after the report."""
        details, reason = run.details, message["stop"]
        if run.begin and self.is_blocked(run):
            self.worker.send({"id": run.id, "blocked": True})
        else:
            limit = f" of {message['limit']}" if "limit" in message else ""
            overdue = DeadlineExceeded(f"{run.attempt.kind} missed its deadline{limit}")
            error = overdue if reason == "deadline" else asyncio.CancelledError(reason)
            stack = _stacks.of_task(run.task, self.loop_thread) if run.task else _stacks.of_thread(run.thread)
            self.worker.send({"id": run.id, "stopping": True, "stack": traceback_of(error.with_traceback(stack))})
            is_released = reason not in ("deadline", "cancelled") and details.max_attempts > 1
            details.stop_error = None if is_released else error
            if error is overdue:
                _in_background(run.execution.log, logging.ERROR, "missed its deadline", error)
            if details.stop_error and run.task:
                _in_background(self.report_blocked, run)
        if _django.is_in_use():
            details.stop = _queries.Stop(details, reason, self.loop_thread)
            _in_background(details.stop.enforce, lambda: run.id in self.runs)
        details.stop_reason = reason
        self.loop.call_soon_threadsafe(run.cancel)
        run.rates.end()

    def report_blocked(self, run: _Run) -> None:
        """If a stopped job keeps the loop blocked, report the jobs that cannot finish."""
        since = time.monotonic()
        while run.task and not run.task.done():
            if asyncio.current_task(self.loop) is not run.task:
                since = time.monotonic()
            elif time.monotonic() - since > _HOPELESS_AFTER:
                since = time.monotonic()
                for other in list(self.runs.values()):
                    if other.begin and other is not run:
                        self.worker.send({"id": other.id, "blocked": True})
            time.sleep(_BLOCKED_AFTER)

    def is_blocked(self, run: _Run) -> bool:
        """Return whether another task keeps the loop from running."""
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
            crash()
        # Passes the order to exit on to the next thread.
        self.for_threads.put(None)

    def run_sync(self, run: _Run) -> None:
        run.enter()
        run.thread, kind, failure = threading.get_ident(), run.attempt.kind, None
        _django.begin_job()
        try:
            with run.execution:
                if self.program.handlers.get(kind) is None:
                    self.program.load(kind)
                returned = handler_of(self.program.handlers, kind)(run.attempt)
                self.leave_fork()
                reject_lazy(returned)
                if inspect.isawaitable(returned) or isinstance(returned, Future):
                    run.begin = lambda: returned
                    if WRAPPERS:
                        self.wait_for_loop(run)
                else:
                    run.details.check_finished()
        except BaseException as error:
            self.leave_fork()
            failure = run.execution.fail(error)
        _django.end_job()
        if run.begin and not run.raised:
            self.idle_threads.release()
            self.loop.call_soon_threadsafe(self.create_tasks, [run])
        else:
            failure = run.settle(failure)
            self.idle_threads.release()
            self.respond(run, failure)

    def wait_for_loop(self, run: _Run) -> None:
        """Keep this thread while the loop runs what the handler returned, because its wrappers must end here."""
        _django.close_old_connections()
        run.raised = SimpleQueue()
        self.loop.call_soon_threadsafe(self.create_tasks, [run])
        if (error := run.raised.get()) is not None:
            raise error

    def create_tasks(self, runs: list[_Run]) -> None:
        for run in runs:
            run.task = self.loop.create_task(self.run_async(run))
            # A job whose task has failed would never be answered.
            run.task.add_done_callback(crash_if_failed)

    async def run_async(self, run: _Run) -> None:
        run.enter()
        raised: BaseException | None = None
        async with _django.own_connections():
            run.is_cancellable = True
            if run.details.is_stopping:
                self.loop.call_soon(run.cancel)
            try:
                with nullcontext() if run.raised else run.execution:
                    await complete_async(run.begin and run.begin())
                    run.details.check_finished()
            except BaseException as error:
                raised = error
            run.is_cancellable = False
            run.details.has_ended = not run.raised
            self.leave_fork()
            if run.details.stop:
                run.details.stop.is_unwinding = False
                if raised is not None and not run.raised:
                    # Leaving this block waits for the thread of `sync_to_async`, which must not keep writing meanwhile.
                    _in_background(run.details.stop.abandon)
        if run.raised:
            run.raised.put(raised)
        elif raised is None and not run.details.stop:
            self.respond(run, None)
        else:
            _in_background(self.finish_async, run, raised)

    def finish_async(self, run: _Run, raised: BaseException | None) -> None:
        failure = None if raised is None else run.execution.fail(raised)
        failure = run.settle(failure)
        # The worker replaces a process in which a stopped job doesn't respond.
        while failure and run.details.stop_error and self.executor.is_clogged:
            time.sleep(_BLOCKED_AFTER)
        self.respond(run, failure)

    def leave_fork(self) -> None:
        """If the handler forked and its child returned too, end the child."""
        if self.worker.is_in_fork:
            exit_now(0)


class _AttemptLog(logging.Handler):
    """Sends each record to the log of the attempt that it was written for."""

    def __init__(self, worker: Worker) -> None:
        super().__init__()
        self.worker = worker
        self.setFormatter(logging.Formatter("%(levelname)s %(name)s: %(message)s"))

    def emit(self, record: logging.LogRecord) -> None:
        # Any handler on the root logger turns off the one that prints warnings by default.
        last_resort = logging.lastResort
        if last_resort and logging.getLogger().handlers == [self] and record.levelno >= last_resort.level:
            last_resort.handle(record)
        run = _RUN.get(None)
        # These loggers report outcomes, which are stored anyway.
        if run is None or not run.sends_log or record.name in (LOGGER, *_django.TASK_LOGGERS):
            return
        try:
            self.worker.send({"id": run.id, "log": encodable(self.format(record))})
        except Exception:
            self.handleError(record)
