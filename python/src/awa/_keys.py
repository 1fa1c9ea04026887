"""A task's unique key, as a format string over its parameters.

A key drops jobs, so equal values must give the same text in every process, and different values different texts.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from datetime import date, time, timedelta
from decimal import Decimal
from enum import Enum
from itertools import pairwise
from string import Formatter
from typing import Any
from uuid import UUID

from ._checks import InvalidArgument, described
from ._parameters import keeps_positions, signature_of

_FORMATTER = Formatter()
_STABLE = (str, bytes, int, float, Decimal, UUID, date, time, timedelta, type(None))
# Django's tasks take UUIDs and dates as strings. Their fixed length shows where they end.
_FIXED_LENGTH = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|\d{4}-\d\d-\d\d", re.IGNORECASE)


@dataclass(frozen=True)
class _Field:
    name: str
    """Such as ``order`` or ``order.id``."""
    conversion: str | None
    spec: str
    suffix: str = ""
    """The literal text up to the next field."""

    @property
    def parameter(self) -> str:
        return re.split(r"[.\[]", self.name)[0]

    @property
    def is_quoted(self) -> bool:
        return self.conversion in ("r", "a")


class KeyTemplate:
    def __init__(self, text: str, function: Callable[..., object]) -> None:
        self._function = function
        self._title = f"the key {text!r} of {function.__name__}"
        try:
            self._prefix, self._fields = _parsed(text)
        except ValueError as error:
            raise InvalidArgument(f"{self._title} is not a valid template: {error}") from None
        for field in self._fields:
            if field.parameter not in signature_of(function).parameters:
                raise InvalidArgument(f"the key has {{{field.parameter}}}, which is not a parameter of {function.__name__}")
        for field, following in pairwise(self._fields):
            if not (field.suffix or field.spec or following.spec):
                raise InvalidArgument(f"{self._title} is ambiguous: put a separator after {{{field.name}}}")

    def render(self, arguments: Mapping[str, Any]) -> str:
        """Return the key of a call with these :func:`known_arguments`."""
        values = [(field, self._value_of(field, arguments)) for field in self._fields]
        # One string may contain separators, because the values around it show where it begins and ends.
        strings = [(field, value) for field, value in values if _is_free_text(field, value)]
        for field, value in strings[:-1]:
            if (value + field.suffix).index(field.suffix) < len(value):
                raise InvalidArgument(
                    f"{self._title} is ambiguous, because {field.name} contains the separator {field.suffix!r}: "
                    f"use another separator, or quote the value with {{{field.name}!r}}"
                )
        return self._prefix + "".join(self._text_of(field, value) + field.suffix for field, value in values)

    def _value_of(self, field: _Field, arguments: Mapping[str, Any]) -> Any:
        name = field.parameter
        if name not in arguments and not keeps_positions(self._function):
            raise InvalidArgument(f"{self._title} needs {name}, but a decorator may move arguments: pass {name} by name, as in {name}=...")
        try:
            value, _ = _FORMATTER.get_field(field.name, (), arguments)
        except (AttributeError, LookupError, TypeError) as error:
            raise InvalidArgument(f"{self._title} needs {field.name}, which this call lacks: {error!r}") from error
        if value is None and not field.is_quoted:
            raise InvalidArgument(f"{self._title} needs {field.name}, which is None: write {{{field.name}!r}} if such calls are duplicates")
        # The text of a member differs between Python's releases.
        value = value.value if isinstance(value, Enum) else value
        if not _is_stable(value):
            raise InvalidArgument(f"{self._title} cannot contain {described(value)}, whose text can vary: use a string, a number or an id")
        return value

    def _text_of(self, field: _Field, value: object) -> str:
        try:
            return format(_FORMATTER.convert_field(value, field.conversion), field.spec)
        except (TypeError, ValueError) as error:
            raise InvalidArgument(f"{self._title} cannot format {described(value)}: {error}") from error


def _parsed(text: str) -> tuple[str, list[_Field]]:
    """Return the literal text before the first field, and the fields."""
    literals = [""]
    fields = []
    for literal, name, spec, conversion in _FORMATTER.parse(text):
        literals[-1] += literal
        if name is None:
            continue
        if "{" in (spec or "") or conversion not in (None, "r", "s", "a"):
            raise ValueError(f"the format of {name} is not supported")
        fields.append(_Field(name, conversion, spec or ""))
        literals.append("")
    return literals[0], [replace(field, suffix=suffix) for field, suffix in zip(fields, literals[1:], strict=True)]


def _is_stable(value: object) -> bool:
    return all(map(_is_stable, value)) if isinstance(value, (list, tuple)) else isinstance(value, _STABLE)


def _is_free_text(field: _Field, value: object) -> bool:
    return isinstance(value, str) and not field.is_quoted and not _FIXED_LENGTH.fullmatch(value)
