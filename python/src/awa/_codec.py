"""Converts values to JSON and back, as their type annotations describe them.

Encoding rejects a value that decoding would not restore. Both name the value's place in their errors.
"""

import base64
import collections.abc
import dataclasses
import json
import math
import sys
import types
import typing
from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from functools import cache
from typing import Any, Literal, TypeVar, Union, get_args, get_origin, get_type_hints
from uuid import UUID

from ._checks import InvalidArgument, described
from ._models import dump_model, is_model, load_model

# For each type that JSON lacks: the JSON types that stand for it, and the conversions to and from them.
_SCALARS: dict[type, tuple[tuple[type, ...], Callable[[Any], object], Callable[[Any], object]]] = {
    UUID: ((str,), str, UUID),
    Decimal: ((str, int, float), str, lambda number: Decimal(str(number))),
    datetime: ((str,), datetime.isoformat, lambda text: datetime.fromisoformat(text.replace("Z", "+00:00"))),
    date: ((str,), date.isoformat, date.fromisoformat),
    time: ((str,), time.isoformat, time.fromisoformat),
    timedelta: ((int, float), timedelta.total_seconds, lambda seconds: timedelta(seconds=seconds)),
    bytes: ((str,), lambda data: base64.b64encode(data).decode(), lambda text: base64.b64decode(text, validate=True)),
}
# For each collection, the class that is restored.
_COLLECTIONS: dict[object, type] = {
    **{own: own for own in (list, tuple, set, frozenset)},
    **dict.fromkeys([collections.abc.Sequence, collections.abc.Collection, collections.abc.Iterable], list),
    collections.abc.Set: frozenset,
}
_MAPPINGS = (dict, Mapping, collections.abc.MutableMapping)


def encode(value: Any, hint: Any, place: str) -> Any:
    """Return the JSON form of ``value``, whose annotation is ``hint``."""
    kind, parameters = _resolved(hint)
    if kind is Any:
        return _plain(value, place)
    if kind is Union:
        return _encode_either(value, parameters, place)
    if kind is Literal:
        if any(type(value) is type(choice) and value == choice for choice in parameters):
            return encode(value, type(value), place)
    elif kind is float:
        if isinstance(value, float) or (isinstance(value, int) and _is_exact_as_float(value)):
            return _plain(value, place)
    elif kind in (str, int, bool, type(None)):
        if isinstance(value, kind):
            return _plain(value, place)
    elif kind in _SCALARS:
        # A datetime is also a date, but would lose its time.
        if isinstance(value, kind) and not (kind is date and isinstance(value, datetime)):
            return _SCALARS[kind][1](value)
    elif kind in _COLLECTIONS:
        if isinstance(value, kind) and not isinstance(value, (str, bytes, Mapping)):
            elements = _elements(kind, parameters, list(value), place)
            return [encode(element, its, f"{place}[{index}]") for index, (element, its) in enumerate(elements)]
    elif kind in _MAPPINGS:
        if isinstance(value, Mapping):
            keys, values = parameters or (Any, Any)
            return {_encode_key(k, keys, place): encode(v, values, f"{place}[{k!r}]") for k, v in value.items()}
    elif issubclass(kind, Enum):
        if isinstance(value, kind):
            return _plain(value.value, place)
    elif is_model(kind):
        if type(value) is kind:
            return _plain(dump_model(value, place), place)
    elif (members := _members(kind)) is None:
        raise InvalidArgument(f"{place} has the type {_name(hint)}, which Awa cannot store")
    elif type(value) is (dict if issubclass(kind, dict) else kind):
        given = value if isinstance(value, dict) else {name: getattr(value, name) for name in members}
        return {name: encode(member, members.get(name, Any), f"{place}.{name}") for name, member in given.items()}
    raise _wrong_type(value, (hint,), place)


def decode(data: Any, hint: Any, place: str) -> Any:
    """Restore a value from its JSON form."""
    try:
        return _decode(data, hint, place)
    except InvalidArgument:
        raise
    except (ValueError, TypeError, ArithmeticError) as error:
        raise InvalidArgument(f"{place} is no valid {_name(hint)}: {error}") from error


def _decode(data: Any, hint: Any, place: str) -> Any:
    kind, parameters = _resolved(hint)
    if kind is Any:
        return data
    if kind is Union:
        return _decode_either(data, parameters, place)[1]
    if kind is Literal:
        for choice in parameters:
            if json.dumps(encode(choice, type(choice), place)) == json.dumps(data):
                return choice
    elif kind in (str, int, bool, type(None)):
        if isinstance(data, kind):
            return data
    elif kind is float:
        if isinstance(data, (int, float)):
            return float(data)
    elif kind in _SCALARS:
        forms, _, restore = _SCALARS[kind]
        if type(data) in forms:
            return restore(data)
    elif kind in _COLLECTIONS:
        if isinstance(data, list):
            elements = enumerate(_elements(kind, parameters, data, place))
            return _COLLECTIONS[kind](decode(element, its, f"{place}[{index}]") for index, (element, its) in elements)
    elif kind in _MAPPINGS:
        if isinstance(data, dict):
            keys, values = parameters or (Any, Any)
            return {_decode_key(k, keys, place): decode(v, values, f"{place}[{k!r}]") for k, v in data.items()}
    elif issubclass(kind, Enum):
        return kind(tuple(data) if isinstance(data, list) and not _has_value(kind, data) else data)
    elif is_model(kind):
        return load_model(kind, data)
    elif (members := _members(kind)) is None:
        raise InvalidArgument(f"{place} has the type {_name(hint)}, which Awa cannot store")
    elif isinstance(data, dict):
        return _build(kind, {name: decode(v, members.get(name, Any), f"{place}.{name}") for name, v in data.items()})
    raise _wrong_type(data, (hint,), place)


def _is_exact_as_float(number: int) -> bool:
    return abs(number) <= sys.float_info.max and float(number) == number


def _has_value(kind: type[Enum], data: object) -> bool:
    return any(member.value == data for member in kind)


def _resolved(hint: Any) -> tuple[Any, tuple[Any, ...]]:
    """Return an annotation's class, or ``Any``, ``Union`` or ``Literal``, and its parameters."""
    if hint is None:
        return type(None), ()
    if hint is Any or hint is object or isinstance(hint, TypeVar):
        return Any, ()
    # NewType, and aliases that a `type` statement defines.
    for wrapped in ("__supertype__", "__value__"):
        if not isinstance(hint, type) and hasattr(hint, wrapped):
            return _resolved(getattr(hint, wrapped))
    kind, parameters = get_origin(hint) or hint, get_args(hint)
    if kind is typing.Annotated:
        return _resolved(parameters[0])
    if kind in (Union, types.UnionType):
        return Union, parameters
    return (kind, parameters) if kind is Literal or isinstance(kind, type) else (Any, ())


def _name(hint: Any) -> str:
    return hint.__qualname__ if isinstance(hint, type) and not get_args(hint) else str(hint).replace("typing.", "")


def _wrong_type(value: object, choices: tuple[Any, ...], place: str) -> InvalidArgument:
    error = InvalidArgument(f"{place} must be {' or '.join(map(_name, choices))}, not {described(value)}")
    error.mistyped = place
    return error


def _plain(value: Any, place: str) -> Any:
    """Accept only what JSON itself restores."""
    if isinstance(value, float) and not math.isfinite(value):
        raise InvalidArgument(f"{place} is {value}, which JSON cannot hold")
    if isinstance(value, str) and ("\0" in value or value.encode(errors="ignore").decode() != value):
        raise InvalidArgument(f"{place} contains NUL or an unpaired surrogate, which PostgreSQL cannot store")
    if value is None or isinstance(value, (str, int, float)):
        return value
    if isinstance(value, (list, tuple)):
        return [_plain(element, f"{place}[{index}]") for index, element in enumerate(value)]
    if isinstance(value, dict):
        return {_encode_key(key, Any, place): _plain(member, f"{place}[{key!r}]") for key, member in value.items()}
    raise InvalidArgument(f"{place} is {described(value)}, which JSON cannot hold: annotate it with its type")


def _elements(kind: object, parameters: tuple[Any, ...], elements: list[Any], place: str) -> list[tuple[Any, Any]]:
    """Pair each element with its annotation."""
    if kind is not tuple or not parameters or parameters[-1] is Ellipsis:
        return [(element, parameters[0] if parameters else Any) for element in elements]
    if len(elements) != len(parameters):
        raise InvalidArgument(f"{place} must have {len(parameters)} elements, not {len(elements)}")
    return list(zip(elements, parameters, strict=True))


def _encode_key(key: object, hint: Any, place: str) -> str:
    data = encode(key, hint, f"a key of {place}")
    text = data if isinstance(data, str) else json.dumps(data)
    if _decode_key(text, hint, place) != key:
        raise InvalidArgument(f"{place} has the key {key!r}, which would become a string: annotate its keys")
    return text


def _decode_key(text: str, hint: Any, place: str) -> Any:
    with suppress(InvalidArgument):
        return decode(text, hint, place)
    return decode(json.loads(text), hint, f"a key of {place}")


def _encode_either(value: Any, choices: tuple[Any, ...], place: str) -> Any:
    errors = []
    # A value of exactly one choice's class is meant as that choice.
    for choice in sorted(choices, key=lambda choice: _resolved(choice)[0] is not type(value)):
        try:
            data = encode(value, choice, place)
        except InvalidArgument as error:
            errors.append(error)
            continue
        read_as, restored = _decode_either(data, choices, place)
        if read_as is choice or restored == value:
            return data
        raise InvalidArgument(f"{place} is {described(value)}, but would be read as {_name(read_as)}")
    # An error from inside the value is more precise than the list of choices.
    if inner := [error for error in errors if error.mistyped != place]:
        raise inner[0]
    raise _wrong_type(value, choices, place)


def _decode_either(data: Any, choices: tuple[Any, ...], place: str) -> tuple[Any, Any]:
    """Return the first choice that fits, and its value. A string or a float fits most, so they come last."""
    order: dict[object, int] = {datetime: 1, str: 2, float: 2, int: 1}
    for choice in sorted(choices, key=lambda choice: order.get(choice, 0)):
        with suppress(InvalidArgument):
            return choice, decode(data, choice, place)
    raise _wrong_type(data, choices, place)


@cache
def _members(kind: type) -> dict[str, Any] | None:
    """Return the annotations of a dataclass, a ``TypedDict`` or a named tuple."""
    if dataclasses.is_dataclass(kind):
        names = [field.name for field in dataclasses.fields(kind)]
    elif issubclass(kind, dict) and hasattr(kind, "__required_keys__"):
        names = list(kind.__annotations__)
    elif issubclass(kind, tuple) and hasattr(kind, "_fields"):
        names = list(kind._fields)
    else:
        return None
    hints = hints_of(kind)
    return {name: hints.get(name, Any) for name in names}


def _build(kind: Any, members: dict[str, Any]) -> Any:
    if missing := set(getattr(kind, "__required_keys__", ())) - members.keys():
        raise ValueError(f"it lacks {', '.join(sorted(missing))}")
    fields = dataclasses.fields(kind) if dataclasses.is_dataclass(kind) else ()
    later = {field.name: members.pop(field.name) for field in fields if not field.init and field.name in members}
    value = kind(**members)
    for name, member in later.items():
        object.__setattr__(value, name, member)
    return value


def hints_of(annotated: Any) -> dict[str, Any]:
    try:
        return get_type_hints(annotated)
    except NameError as error:
        problem = f"the annotations of {annotated.__qualname__} cannot be resolved ({error})"
        raise TypeError(f"{problem}: define or import their types at module level, outside TYPE_CHECKING") from error
