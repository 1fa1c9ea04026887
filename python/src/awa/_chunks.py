"""Tasks that handle many jobs in one call.

Each job keeps its ordinary attempt, whose handler only joins a chunk and awaits its own outcome. Storage, claims and
the handshake therefore know nothing of chunks. All of this runs on the event loop, and needs no locks.
"""

import asyncio
import inspect
import os
import threading
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from contextvars import Context
from dataclasses import dataclass, field, replace
from datetime import timedelta
from types import TracebackType
from typing import Any, Union

from . import _django, _queries
from ._attempt import CURRENT, Attempt, Details, _check_delay
from ._checks import InvalidArgument, described
from ._codec import _resolved, hints_of
from ._protocol import crash_if_failed

Function = Callable[[list[Any]], Awaitable[object]]
# Seconds between checks for the threads of a cancelled call.
_POLL_INTERVAL = 0.02
# A shutdown stops a call's jobs one by one. Seconds for which each waits for its own stop, instead of failing.
_SHUTDOWN_WAIT = 5


@dataclass(frozen=True)
class Chunk:
    """Makes a task handle up to ``size`` jobs in one call, which starts once it is full or a job has waited for ``delay``.

    The task is a coroutine function that takes a list of items. Each job has one item, stored as the argument ``item``.
    The task returns a list with a result or an exception for each item, or ``None`` if all have succeeded.
    If it raises, or returns a wrong number of outcomes, the attempts of all its jobs fail.

    - A job that is stopped while it waits leaves the chunk. A stop during the call cancels the call, and the other
      jobs lose an attempt. A job's last retry gets a call of its own, but a job with only one attempt doesn't.
    - Wrappers run around each job's attempt, but not around the call, so put a tenant in the item. In the call,
      ``current_attempt()`` serves for ``is_stopping`` and ``atake_rate``, and has no metadata.
    - ``awa.testing`` and a direct call pass one item at a time, without the delay.
    """

    size: int
    delay: timedelta

    def __post_init__(self) -> None:
        if type(self.size) is not int or self.size < 1:
            raise ValueError(f"a chunk's size must be a positive int, not {described(self.size)}")
        _check_delay(self.delay)


@dataclass(eq=False)
class _Member:
    """One job of a chunk."""

    attempt: Attempt
    item: object
    outcome: "asyncio.Future[tuple[object, TracebackType | None]]" = field(default_factory=asyncio.Future)
    call: "_Call | None" = None

    @property
    def has_left(self) -> bool:
        return self.outcome.cancelled() or self.attempt.stop_reason is not None

    def send(self, outcome: object) -> None:
        traceback = outcome.__traceback__ if isinstance(outcome, BaseException) else None
        if not self.outcome.cancelled():
            self.outcome.set_result((outcome, traceback))


class Collector:
    """Gathers the jobs of one task in this process."""

    def __init__(self, function: Callable[..., Any], chunk: Chunk, deadline: timedelta | None) -> None:
        name = function.__name__
        if not isinstance(chunk, Chunk):
            raise InvalidArgument(f"chunk must be an awa.Chunk, not {described(chunk)}")
        if not inspect.iscoroutinefunction(function) or len(inspect.signature(function).parameters) != 1:
            raise TypeError(f"to take chunks, {name} must be an `async def` function whose only parameter is a list")
        if isinstance(deadline, timedelta) and chunk.delay >= deadline:
            raise ValueError(f"the chunk delay of {name} must be shorter than its deadline")
        self._function: Function = function
        self._chunk = chunk
        self._waiting: list[_Member] = []

    def hints(self) -> dict[str, Any]:
        """Return the annotations of one job's item and result."""
        hints = hints_of(self._function)
        [parameter] = inspect.signature(self._function).parameters
        item = _element_of(hints.get(parameter, list))
        if item is None:
            raise TypeError(f"the parameter {parameter} of {self._function.__name__} must be annotated as a list")
        return {"item": item, "return": _element_of(hints.get("return")) or Any}

    def for_one_item(self) -> Callable[[object], Awaitable[object]]:
        """Return the function as producers see it, which calls it at once with a chunk of one item."""

        async def call(item: object) -> object:
            [outcome] = await _outcomes_of(self._function, [item])
            if isinstance(outcome, BaseException):
                raise outcome
            return outcome

        # For errors about a key's template.
        call.__name__ = f"{self._function.__name__}(item)"
        return call

    async def join(self, item: object) -> object:
        """Add the current attempt to a chunk, and return or raise its outcome."""
        member = _Member(CURRENT.get(), item)
        context = member.attempt._known().process_context
        if context is None:
            return await self.for_one_item()(item)
        try:
            await self._wait_for_call(member, context)
            outcome, traceback = await member.outcome
        except asyncio.CancelledError:
            member.outcome.cancel()
            if member.call:
                await member.call.cancel_for(member.attempt)
            raise
        if isinstance(outcome, BaseException):
            # Jobs can share an exception, whose traceback would grow with each `raise`.
            raise outcome.with_traceback(traceback)
        return outcome

    async def _wait_for_call(self, member: _Member, context: Context) -> None:
        if _runs_alone(member.attempt):
            _Call(self._function, [member], context)
            return
        self._waiting.append(member)
        if len(self._waiting) >= self._chunk.size:
            self._waiting = [other for other in self._waiting if not other.has_left]
        if len(self._waiting) < self._chunk.size:
            await asyncio.wait([member.outcome], timeout=self._chunk.delay.total_seconds())
        if member in self._waiting:
            _Call(self._function, self._waiting, context)
            self._waiting = []


class _Call:
    """Runs the function in an asyncio task that belongs to no single job, and sends each member its outcome."""

    def __init__(self, function: Function, members: list[_Member], context: Context) -> None:
        first = members[0].attempt
        # The call owns its threads and Django queries, as an attempt does.
        self._details = Details(first.queue, first.max_attempts, {}, [], None, None, [])
        self._stopped_job: int | None = None
        self._task = context.copy().run(asyncio.create_task, self._run(function, members))
        self._task.add_done_callback(crash_if_failed)

    async def cancel_for(self, stopped: Attempt) -> None:
        """Return only once the call has ended, because it would otherwise overlap that job's next attempt."""
        details = self._details
        if not details.has_ended and not details.is_stopping:
            self._stopped_job = stopped.job
            details.stop_reason = stopped.stop_reason or "cancelled"
            if _django.is_in_use():
                details.stop = _queries.Stop(details, details.stop_reason, threading.get_ident())
                details.stop.is_unwinding = True
                threading.Thread(target=details.stop.enforce, args=[lambda: not self._task.done()]).start()
            self._task.cancel()
        await asyncio.wait([self._task])

    async def _run(self, function: Function, members: list[_Member]) -> None:
        members = [member for member in members if not member.has_left]
        if not members:
            return
        for member in members:
            member.call = self
        self._enter(members[0].attempt)
        async with _django.own_connections():
            outcomes = await _outcomes_of(function, [member.item for member in members])
            self._details.has_ended = True
            if self._details.is_stopping:
                # Even if the function has returned, it may have skipped the rest of its work.
                error = RuntimeError(f"the call was cancelled, because job {self._stopped_job} of its chunk was stopped")
                outcomes = [error] * len(members)
                await self._wait_for_threads()
        for member, outcome in zip(members, outcomes, strict=True):
            if self._details.stop_reason == "shutdown":
                asyncio.get_running_loop().call_later(_SHUTDOWN_WAIT, member.send, outcome)
            else:
                member.send(outcome)

    def _enter(self, first: Attempt) -> None:
        self._details.ask_for_rate = first._known().ask_for_rate
        attempt = replace(first)
        object.__setattr__(attempt, "_details", self._details)
        CURRENT.set(attempt)
        _queries.OWNER.set(self._details)

    async def _wait_for_threads(self) -> None:
        if stop := self._details.stop:
            stop.is_unwinding = False
            await asyncio.to_thread(stop.abandon)
        while self._details.executor_threads:
            await asyncio.sleep(_POLL_INTERVAL)


def _runs_alone(attempt: Attempt) -> bool:
    """Jobs that fail together are often retried together, so one bad job could otherwise use up all their attempts."""
    is_last_retry = attempt.number > 1 and attempt.attempts_left == 0
    # A job with the old name of a moved task gets a dedicated process, which no other job can join.
    return is_last_retry or "AWA_PROCESS_PER_TASK" in os.environ


async def _outcomes_of(function: Function, items: list[object]) -> Sequence[object]:
    """Call the function, and return a result or an exception for each item."""
    # The function may change its list.
    count = len(items)
    try:
        outcomes = await function(items)
        if outcomes is None:
            return [None] * count
        if not isinstance(outcomes, (list, tuple)):
            raise TypeError(f"{function.__name__} must return a list of outcomes or None, not {described(outcomes)}")
        if len(outcomes) != count:
            raise ValueError(f"{function.__name__} must return one outcome for each job, but returned {len(outcomes)} for {count}")
        return outcomes
    except BaseException as error:  # noqa: BLE001
        return [error] * count


def _element_of(hint: Any) -> Any:
    """Return the annotation of a list's elements, or ``None`` if this is not a list."""
    kind, parameters = _resolved(hint)
    if kind is Union:
        return next(filter(None, map(_element_of, parameters)), None)
    if kind in (Any, list, Sequence, Collection, Iterable):
        return parameters[0] if parameters else Any
    return None
