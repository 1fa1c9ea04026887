"""A task's own delays between attempts."""

import logging
from collections.abc import Callable
from datetime import timedelta
from inspect import iscoroutinefunction

from ._attempt import Attempt, GiveUp, RetryAfter, Snooze, Unsupported
from ._checks import InvalidArgument, described

Backoff = Callable[[int], timedelta | None]
"""Returns the delay after this number of failed attempts, or ``None`` for the default."""

_DELAY_MAX = timedelta(days=36_500)


def check_backoff(backoff: object) -> None:
    if backoff is not None and (not callable(backoff) or iscoroutinefunction(backoff)):
        example = "lambda failed: timedelta(seconds=10 * failed)"
        raise InvalidArgument(f"backoff must be a plain function, such as {example}, not {described(backoff)}")


def use_backoff(attempt: Attempt, backoff: Backoff | None) -> None:
    object.__setattr__(attempt, "_backoff", backoff)


def own_delay(attempt: Attempt, error: BaseException, logger: logging.Logger) -> timedelta | None:
    """Return the delay that the task's backoff sets after this error, if any."""
    has_chosen_outcome = isinstance(error, (GiveUp, RetryAfter, Snooze, Unsupported))
    is_last = attempt._details is not None and attempt.attempts_left == 0
    if attempt._backoff is None or has_chosen_outcome or is_last:
        return None
    try:
        return _checked(attempt._backoff(attempt.number))
    except Exception:
        # The job must still be retried, and keep its own error.
        logger.exception("the backoff of %s failed, so job %s gets the default backoff", attempt.kind, attempt.job)
        return None


def _checked(delay: object) -> timedelta | None:
    if delay is None or (isinstance(delay, timedelta) and timedelta(0) <= delay <= _DELAY_MAX):
        return delay
    raise ValueError(f"a backoff must return None or a timedelta from zero to 100 years, not {described(delay)}")
