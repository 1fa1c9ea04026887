"""What a handler receives, and the exceptions with which it chooses an outcome."""

import asyncio
import json
import threading
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from contextvars import Context, ContextVar
from dataclasses import dataclass, field
from datetime import datetime, timedelta, timezone
from typing import TYPE_CHECKING, Any, Literal, cast

from ._errors import Error
from ._floats import keeping_floats

if TYPE_CHECKING:
    from ._queries import Stop

StopReason = Literal["cancelled", "deadline", "shutdown", "lease_lost"]
# The worker's response to a call of `take_rate`, or None if the job has been stopped or has ended.
RateOutcome = Mapping[str, Any] | None
_COST_MAX = 2**32 - 1


@dataclass(frozen=True)
class FailedJob:
    """The job that a failure hook runs for."""

    job: int
    state: Literal["failed", "cancelled"]
    error: str | None
    """Its last error. A cancelled job may have none."""


@dataclass
class Details:
    """The part of an attempt that only a worker with the handshake sends."""

    queue: str
    max_attempts: int
    metadata: Mapping[str, Any]
    tags: list[str]
    enqueued_at_us: int | None
    claimed_at_us: int | None
    errors: list[dict[str, Any]]
    due_at_us: int | None = None
    previous_due_at_us: int | None = None
    stop_reason: StopReason | None = None
    stop_error: BaseException | None = None
    """What a stopped attempt ends with, unless it will be released."""
    names_error_class: bool = False
    """Whether the exception's class must be readable from the stored error."""
    checks: dict[int, bool] = field(default_factory=dict)
    """What each thread last read from ``Attempt.is_stopping``."""
    was_cancelled: bool = False
    """Whether the handler's coroutine has received ``CancelledError`` for the stop."""
    executor_threads: set[int] = field(default_factory=set)
    """The threads that are running a call for the task."""
    has_ended: bool = False
    """Whether the handler has returned or raised."""
    stop: "Stop | None" = None
    has_finished: bool = False
    """Whether a Django task has succeeded or failed permanently, so that only its signal's receivers are still running."""
    ask_for_rate: Callable[[str, int], Future[RateOutcome]] | None = None
    """Unset in ``awa.testing``, which has no worker."""
    process_context: Context | None = None
    """The context variables that each job starts with. Also unset in ``awa.testing``."""

    @property
    def is_stopping(self) -> bool:
        return self.stop_reason is not None

    def owns(self, thread: int) -> bool:
        """Whatever else inherits the handler's context and outlives it is background work, which may serve other tasks."""
        return not self.has_ended or thread in self.executor_threads

    @property
    def was_interrupted(self) -> bool:
        """Whether a stop has cancelled a query, and the handler may have mistaken that for an ordinary error."""
        if self.stop is None or self.has_finished:
            return False
        return bool(self.stop.interrupted_threads) and not any(self.stop.checks())

    def check_finished(self) -> None:
        """Call this when the handler returns. If it has learned of a stop, it may have skipped the rest of its work."""
        has_seen_stop = self.was_cancelled or self.was_interrupted or any(self.checks.copy().values())
        if has_seen_stop and not self.has_finished:
            raise asyncio.CancelledError(self.stop_reason)


@dataclass(frozen=True)
class Attempt:
    """One attempt to run a job.

    ``queue``, ``max_attempts``, ``attempts_left``, ``metadata``, ``tags``, ``due_at``, ``previous_due_at`` and ``take_rate``
    need a worker that was started with ``python -m awa work``, or with ``--handshake``.
    """

    job: int
    kind: str
    number: int
    """The attempt number, starting at 1."""
    args: Any
    failed_job: FailedJob | None = None
    """Set if this job is a failure hook."""
    installation: str | None = None
    """The installation's name, if the worker has a list of them. Job ids repeat between installations."""
    # Not fields, so that they are absent from comparisons and `dataclasses.asdict`.
    _result = b""
    _details = cast("Details | None", None)
    _backoff = cast("Any", None)
    # As JSON text, because a handler can change `args` in place.
    _stored_args = "null"

    def set_result(self, value: object) -> None:
        """Set the job's result: any value that ``json.dumps`` accepts, stored if the handler returns.

        A later call replaces it. A result of more than 64 KiB fails the job permanently.
        """
        text = json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"))
        object.__setattr__(self, "_result", keeping_floats(text).encode())

    @property
    def result(self) -> Any:
        """The result that was set, or ``None``. Use it to test a handler."""
        return json.loads(self._result) if self._result else None

    @property
    def queue(self) -> str:
        return self._known().queue

    @property
    def max_attempts(self) -> int:
        return self._known().max_attempts

    @property
    def attempts_left(self) -> int:
        """How many attempts can follow this one."""
        return max(self.max_attempts - self.number, 0)

    @property
    def metadata(self) -> Mapping[str, Any]:
        return self._known().metadata

    @property
    def tags(self) -> list[str]:
        return self._known().tags

    @property
    def due_at(self) -> datetime | None:
        """The schedule's occurrence that this job is for, in UTC, if a schedule enqueued it."""
        return _time(self._known().due_at_us)

    @property
    def previous_due_at(self) -> datetime | None:
        """The schedule's occurrence before ``due_at``, whether or not that had a job."""
        return _time(self._known().previous_due_at_us)

    @property
    def is_stopping(self) -> bool:
        """Whether the handler should stop. Once this has been true, the attempt counts as stopped even if the handler returns."""
        if self._details is None:
            return False
        seen = self._details.checks[threading.get_ident()] = self._details.is_stopping
        return seen

    @property
    def stop_reason(self) -> StopReason | None:
        """Why the handler should stop, or ``None``. Unlike ``is_stopping``, reading this never affects the outcome."""
        return self._details.stop_reason if self._details else None

    def take_rate(self, name: str, cost: int = 1) -> None:
        """Take ``cost`` from a named rate, and block until the call that it pays for may start.

        Don't catch what this raises: :class:`awa.Snooze` if the wait would be too long, :class:`awa.GiveUp` if the cost exceeds
        the burst, :class:`awa.Error` if the rate does not exist, and ``asyncio.CancelledError`` if the attempt is stopped.
        """
        if _is_in_event_loop():
            raise RuntimeError("take_rate would block the event loop: use `await attempt.atake_rate(...)`")
        if outcome := self._ask_for_rate(name, cost):
            _raise_unless_taken(outcome.result())

    async def atake_rate(self, name: str, cost: int = 1) -> None:
        """Like :meth:`take_rate`, for an async handler."""
        if outcome := self._ask_for_rate(name, cost):
            _raise_unless_taken(await asyncio.wrap_future(outcome))

    def _ask_for_rate(self, name: str, cost: int) -> Future[RateOutcome] | None:
        if not isinstance(name, str) or not isinstance(cost, int) or isinstance(cost, bool):
            raise TypeError(f"a rate's name must be a str and its cost an int, not {name!r} and {cost!r}")
        if not 0 <= cost <= _COST_MAX:
            raise ValueError(f"the cost must lie between 0 and {_COST_MAX}: {cost}")
        if not 1 <= len(name.encode()) <= 200:
            raise ValueError("a rate's name must have 1 to 200 bytes")
        ask = self._known().ask_for_rate
        return ask(name, cost) if ask else None

    def _known(self) -> Details:
        if self._details is None:
            raise AttributeError("this attribute needs a worker started with `python -m awa work` or --handshake")
        return self._details


Handler = Callable[[Attempt], object]
CURRENT: ContextVar[Attempt] = ContextVar("awa.attempt")


def _is_in_event_loop() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True


def _raise_unless_taken(outcome: RateOutcome) -> None:
    if outcome is None:
        raise asyncio.CancelledError("the attempt has been stopped or has ended")
    if "snooze_s" in outcome:
        raise Snooze(timedelta(seconds=outcome["snooze_s"]))
    if "error" in outcome:
        raise GiveUp(outcome["error"]) if outcome["permanent"] else Error(outcome["error"])


def _time(microseconds: int | None) -> datetime | None:
    if microseconds is None:
        return None
    return datetime(1970, 1, 1, tzinfo=timezone.utc) + timedelta(microseconds=microseconds)


def attempt_of(line: Mapping[str, Any]) -> Attempt:
    """Read a job as the worker describes it."""
    hook = line.get("failed_job")
    failed = FailedJob(hook["job"], hook["state"], hook["error"]) if hook else None
    attempt = Attempt(line["job"], line["kind"], line["attempt"], line["args"], failed, line.get("installation"))
    object.__setattr__(attempt, "_stored_args", json.dumps(line["args"]))
    if "queue" in line:
        history = (line.get("enqueued_at_us"), line.get("claimed_at_us"), line.get("errors", []))
        # Rust's producers store their trace beside the metadata.
        metadata = {**line["metadata"], "traceparent": line["traceparent"]} if "traceparent" in line else line["metadata"]
        details = Details(line["queue"], line["max_attempts"], metadata, line["tags"], *history)
        details.due_at_us = line.get("due_at_us")
        details.previous_due_at_us = line.get("previous_due_at_us")
        object.__setattr__(attempt, "_details", details)
    return attempt


def current_attempt() -> Attempt:
    """Return the attempt that the calling code runs for. Outside a job, raise ``LookupError``."""
    try:
        return CURRENT.get()
    except LookupError:
        raise LookupError("no job is running here: in a test, run the job with awa.testing") from None


class GiveUp(Exception):
    """Raise from a handler to fail the job permanently, even if it has attempts left.

    Like :class:`awa.RetryAfter`, it tells a parent workflow that the attempt had no effect. Other exceptions leave that in doubt.
    """


class DeadlineExceeded(Exception):
    """Logged and stored for a missed deadline, with the handler's stack as its traceback. Handlers never receive it."""

    __module__ = "awa"


class Unsupported(Exception):
    """This worker cannot run the job, but another version may."""


def _check_delay(delay: timedelta) -> None:
    if not isinstance(delay, timedelta):
        raise TypeError(f"the delay must be a timedelta, such as timedelta(seconds=30), not {delay!r}")
    if delay < timedelta(0):
        raise ValueError(f"the delay must not be negative: {delay!r}")


class RetryAfter(Exception):
    """Raise from a handler to retry the job after ``delay``, if it has attempts left.

    With ``pause_group``, no other job of its group starts during the delay, as an HTTP 429 may require.
    ``pause_queue`` pauses its whole queue in the same way.
    """

    def __init__(
        self,
        delay: timedelta,
        message: str = "the handler requested a retry",
        *,
        pause_group: bool = False,
        pause_queue: bool = False,
    ) -> None:
        _check_delay(delay)
        super().__init__(delay, message)
        self.delay, self.message, self.pause_group, self.pause_queue = delay, message, pause_group, pause_queue

    def __str__(self) -> str:
        return str(self.message)


class Snooze(Exception):
    """Raise from a handler to run the job again after ``delay``, at least a second, without using an attempt.

    ``pause_group`` and ``pause_queue`` work as for :class:`awa.RetryAfter`.
    """

    def __init__(self, delay: timedelta, *, pause_group: bool = False, pause_queue: bool = False) -> None:
        _check_delay(delay)
        if delay > timedelta(days=36_500):
            raise ValueError(f"the delay must be at most 100 years: {delay!r}")
        super().__init__(delay)
        self.delay, self.pause_group, self.pause_queue = delay, pause_group, pause_queue
