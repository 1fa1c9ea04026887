"""Awa's options for a Django task."""

import inspect
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from functools import cache
from typing import Any, Literal, TypeVar

from .._backoff import Backoff, check_backoff
from .._checks import InvalidArgument, check_optional
from .._keys import KeyTemplate
from .._parameters import keeps_positions, known_arguments, signature_of

Decorated = TypeVar("Decorated")
Until = Literal["started", "in_turn", "replaced", "done", "period", "forever"]


@dataclass(frozen=True, kw_only=True)
class options:
    """A decorator that gives a Django task options of its own. Other backends ignore them.

    - ``max_attempts``: replaces the backend's.
    - ``backoff``: returns the delay after a number of failed attempts, as for :func:`awa.task`.
    - ``deadline``: the time limit for each attempt, which replaces the worker's default.
    - ``expires_in``: the task is cancelled instead of started once it has been due for this long.
    - ``key``: a unique key, as a format string over the task's parameters, such as ``"order-{order_id}"``.
    - ``until``, ``period``: how long the key is held, as for :class:`awa.Job`.
    - ``schedule``: a cron expression in ``TIME_ZONE``. ``manage.py migrate`` stores it.
    - ``skip_overlap``: skips an occurrence of the schedule while the previous one is unfinished.
    """

    max_attempts: int | None = None
    backoff: Backoff | None = None
    deadline: timedelta | None = None
    expires_in: timedelta | None = None
    key: str | None = None
    until: Until | None = None
    period: timedelta | None = None
    schedule: str | None = None
    skip_overlap: bool = False

    def __post_init__(self) -> None:
        check_optional("int", max_attempts=self.max_attempts)
        check_backoff(self.backoff)
        check_optional("timedelta", deadline=self.deadline, expires_in=self.expires_in, period=self.period)
        check_optional("text", key=self.key, until=self.until, schedule=self.schedule)
        if self.key is None and (self.until or self.period):
            raise InvalidArgument("until and period need a key")
        if self.schedule is None and self.skip_overlap:
            raise InvalidArgument("skip_overlap needs a schedule")
        if self.schedule is not None and self.key is not None:
            raise InvalidArgument("a scheduled task cannot have a key: use skip_overlap=True")

    def __call__(self, decorated: Decorated, /) -> Decorated:
        target: Any = decorated
        is_task = hasattr(target, "get_backend")
        function = target.func if is_task else target
        if not inspect.isfunction(function):
            raise InvalidArgument(f"awa.django.options decorates a task of Django, not {decorated!r}")
        if self.key:
            _template(self.key, function)
        vars(function)["_awa_options"] = self
        if is_task:
            target.get_backend().validate_task(target)
        return decorated


_NONE = options()
_template = cache(KeyTemplate)


def options_of(task: Any) -> options:
    return getattr(task.func, "_awa_options", _NONE)


def arguments_of(task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Mapping[str, Any]:
    return known_arguments(task.func, args, kwargs, injected=int(task.takes_context))


def named_positions(task: Any, args: Sequence[Any]) -> dict[str, Any]:
    """Return the leading positional arguments whose parameters are known."""
    if not keeps_positions(task.func):
        return {}
    parameters = signature_of(task.func).parameters.values()
    names = [it.name for it in parameters if it.kind in (it.POSITIONAL_ONLY, it.POSITIONAL_OR_KEYWORD)]
    return dict(zip(names[int(task.takes_context) :], args, strict=False))


def key_of(task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> str | None:
    if not (key := options_of(task).key):
        return key
    return _template(key, task.func).render(arguments_of(task, args, kwargs))
