"""Awa's options for a Django task."""

import inspect
import logging
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from functools import cache
from string import Formatter
from typing import Any, Literal, TypeVar

from .._checks import InvalidArgument, check_optional
from .._execution import LOGGER
from ._decorators import keeps_positions, position_of

Decorated = TypeVar("Decorated")
Until = Literal["started", "in_turn", "replaced", "done", "period", "forever"]


@dataclass(frozen=True, kw_only=True)
class options:
    """A decorator that gives a Django task options of its own. Other backends ignore them.

    - ``max_attempts``: replaces the backend's.
    - ``deadline``: the time limit for each attempt, which replaces the worker's default.
    - ``key``: a unique key, as a format string over the task's parameters, such as ``"order-{order_id}"``.
    - ``until``, ``period``: how long the key is held, as for :class:`awa.Job`.
    - ``schedule``: a cron expression in ``TIME_ZONE``. ``manage.py migrate`` stores it.
    - ``skip_overlap``: skips an occurrence of the schedule while the previous one is unfinished.
    """

    max_attempts: int | None = None
    deadline: timedelta | None = None
    key: str | None = None
    until: Until | None = None
    period: timedelta | None = None
    schedule: str | None = None
    skip_overlap: bool = False

    def __post_init__(self) -> None:
        check_optional("int", max_attempts=self.max_attempts)
        check_optional("timedelta", deadline=self.deadline, period=self.period)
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
        for field in _fields(self.key or ""):
            if field not in inspect.signature(function).parameters:
                raise InvalidArgument(f"the key has {{{field}}}, which is not a parameter of {function.__name__}")
        vars(function)["_awa_options"] = self
        if is_task:
            target.get_backend().validate_task(target)
        return decorated


_NONE = options()
signature_of = cache(inspect.signature)


def options_of(task: Any) -> options:
    return getattr(task.func, "_awa_options", _NONE)


def arguments_of(task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return all arguments of a call by name, or raise ``TypeError`` if they do not fit."""
    bound = signature_of(task.func).bind(*([None] if task.takes_context else []), *args, **kwargs)
    bound.apply_defaults()
    return bound.arguments


def key_of(task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> str | None:
    if not (key := options_of(task).key):
        return key
    known = (arguments_of if keeps_positions(task.func) else _traced_arguments)(task, args, kwargs)
    if hidden := next((field for field in _fields(key) if field not in known), None):
        advice = (
            f"the key of {task.module_path} has {{{hidden}}}, but a decorator hides which argument that is: "
            f"pass {hidden} by name, or give the decorator an accurate __signature__"
        )
        # Most such decorators shift nothing, so a call that fits the signature must keep working.
        try:
            known = arguments_of(task, args, kwargs)
        except TypeError as error:
            raise TypeError(f"{error}; {advice}") from None
        _warn_once(advice)
    return key.format_map(known)


@cache
def _warn_once(message: str) -> None:
    logging.getLogger(LOGGER).warning(message)


def _fields(key: str) -> list[str]:
    return [re.split(r"[.\[]", field)[0] for _, field, _, _ in Formatter().parse(key) if field is not None]


def _traced_arguments(task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the arguments that are known to reach their parameters through the task's decorators."""
    signature = signature_of(task.func)
    placed = {position_of(task.func, index): value for index, value in enumerate(args, int(task.takes_context))}
    if None in placed or len(placed) < len(args):
        return kwargs
    end = max((at + 1 for at in placed if at is not None), default=0)
    bound = signature.bind_partial(*map(placed.get, range(end)), **kwargs)
    bound.apply_defaults()
    for at, it in enumerate(signature.parameters.values()):
        if it.kind < it.KEYWORD_ONLY and at < end and at not in placed:
            bound.arguments.pop(it.name, None)
    return bound.arguments
