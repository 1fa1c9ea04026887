"""Rejects arguments of the wrong type before a driver does so without naming them."""

import reprlib
from collections.abc import Callable, Iterable, Mapping
from datetime import datetime, timedelta
from enum import Enum
from numbers import Number
from typing import Any
from uuid import UUID

from ._errors import Refused


class InvalidArgument(Refused, TypeError):
    """An argument has the wrong type, or a value that cannot be stored. No statement was sent."""

    mistyped: str | None = None
    """The place of the value whose type differs from its annotation, if that is the problem."""


def described(value: object) -> str:
    return "None" if value is None else f"{type(value).__name__} {reprlib.repr(value)}"


def _is_text(value: object) -> bool:
    return value is None or isinstance(value, (str, UUID, Enum)) or type(value) is int


def _is_whole(value: Any, bits: int) -> bool:
    try:
        is_whole = isinstance(value, str) or (isinstance(value, Number) and int(value) == value)  # type: ignore[call-overload]
        return value is None or (is_whole and not isinstance(value, bool) and abs(int(value)) < 1 << (bits - 1))
    except (ValueError, TypeError, OverflowError):
        return False


def _is_interval(value: object) -> bool:
    return isinstance(value, timedelta) or (isinstance(value, str) and any(map(str.isdigit, value)))


def _is_list(value: object) -> bool:
    return isinstance(value, Iterable) and not isinstance(value, (str, bytes, Mapping))


# What each kind of argument must be. Forms that PostgreSQL converts, such as "30 s" for an interval, pass too.
# So does None for text and numbers, about which the SQL functions complain by name.
_RULES: dict[str, tuple[str, Callable[[Any], bool]]] = {
    "text": ("a string", _is_text),
    "key": ("a string", lambda value: isinstance(value, (str, bytes)) or not isinstance(value, Iterable)),
    "int": ("a 32-bit integer", lambda value: _is_whole(value, 32)),
    "id": ("an id, which is an int", lambda value: _is_whole(value, 64)),
    "interval": ("a timedelta, such as timedelta(seconds=30)", _is_interval),
    "timedelta": ("a timedelta, such as timedelta(seconds=30)", lambda value: isinstance(value, timedelta)),
    "datetime": ("a datetime with a time zone", lambda value: isinstance(value, datetime)),
    "bool": ("True or False", lambda value: isinstance(value, (int, str))),
    "mapping": ("a dict", lambda value: isinstance(value, Mapping) or not _is_json(value)),
    "list": ("a list", _is_list),
    "tags": ("a list of strings", lambda value: _is_list(value) and all(map(_is_text, value))),
}


def _is_json(value: object) -> bool:
    """Other objects may be ones that the connection's JSON encoder knows."""
    return isinstance(value, (str, int, float, list, tuple))


def check(rule: str, **arguments: object) -> None:
    expected, is_valid = _RULES[rule]
    for name, value in arguments.items():
        if not is_valid(value):
            raise InvalidArgument(f"{name} must be {expected}, not {described(value)}")


def check_optional(rule: str, **arguments: object) -> None:
    check(rule, **{name: value for name, value in arguments.items() if value is not None})
