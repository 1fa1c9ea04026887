"""Copies of a task's parameters at the top level of its job's args, where searches, groups and ordering keys look.

The task receives only ``args`` and ``kwargs``, so workers that predate the copies ignore them.
"""

import json
import re
import zlib
from collections.abc import Mapping
from fractions import Fraction
from math import isfinite
from typing import Any

from .._parameters import signature_of
from ._options import arguments_of, named_positions

# The checksum of the copies, which distinguishes an edited copy from an edited argument.
_CHECKSUM = "$awa.copies"
# If a task has a parameter with one of these names, an ordering key would mistake Awa's member for its copy.
# The member is then stored under its alias. Workers of v063 need the envelope's other names.
_ALIASES = {name: f"$awa.{name}" for name in ("priority", "backend", "run_after")}
_ENVELOPE = frozenset({"args", "kwargs", "secret", *_ALIASES, *_ALIASES.values(), _CHECKSUM})
# jsonb cannot hold NUL or surrogates.
_SHORT_TEXT = re.compile("[^\0\ud800-\udfff]{0,255}")


def with_copies(task: Any, call: dict[str, Any]) -> dict[str, Any]:
    """Copy only the arguments that were passed: a default such as ``dsn=settings.DSN`` must not reach the database."""
    passed = call["kwargs"] | named_positions(task, call["args"])
    copies = {name: value for name, value in passed.items() if name not in _ENVELOPE and _is_short_scalar(value)}
    parameters = {*signature_of(task.func).parameters, *passed}
    stored = {_ALIASES.get(name, name) if name in parameters else name: value for name, value in call.items()}
    return {**stored, **copies, _CHECKSUM: _checksum(copies)} if copies else stored


def without_aliases(call: Mapping[str, Any]) -> dict[str, Any]:
    names = {alias: name for name, alias in _ALIASES.items()}
    return {names.get(name, name): value for name, value in call.items()}


def without_copies(args: Any) -> Any:
    """Return any job's args as the caller gave them."""
    if not isinstance(args, dict) or _CHECKSUM not in args:
        return args
    return {name: value for name, value in args.items() if name in _ENVELOPE and name != _CHECKSUM}


def differing_copies(task: Any, call: Mapping[str, Any]) -> list[str]:
    """Return the names of the copies that differ from what the task would receive."""
    if _CHECKSUM not in call:
        return []
    actual = _parameters(task, call)
    return [name for name, copy in _copies_in(call).items() if name in actual and _text(actual[name]) != _text(copy)]


def has_edited_copies(call: Mapping[str, Any]) -> bool:
    return bool(call[_CHECKSUM] != _checksum(_copies_in(call)))


def _copies_in(call: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in call.items() if name not in _ENVELOPE}


def _parameters(task: Any, call: Mapping[str, Any]) -> dict[str, Any]:
    """Return a call's arguments and defaults by name, including the members of ``**kwargs``."""
    try:
        arguments = arguments_of(task, call["args"], call["kwargs"])
    except TypeError:
        # Django accepts such a call, and a newer worker may be able to run it.
        return dict(call["kwargs"])
    parameters = signature_of(task.func).parameters.values()
    variadic = {it.name for it in parameters if it.kind in (it.VAR_POSITIONAL, it.VAR_KEYWORD)}
    return {**call["kwargs"], **{name: value for name, value in arguments.items() if name not in variadic}}


def _is_short_scalar(value: Any) -> bool:
    # Unlike `isinstance`, this doesn't evaluate a lazy default.
    kind = type(value)
    if issubclass(kind, str):
        return bool(_SHORT_TEXT.fullmatch(value))
    return value is None or (issubclass(kind, int) and abs(value) < 10**255) or (issubclass(kind, float) and isfinite(value))


def _text(value: object) -> str:
    """Render a value so that it survives jsonb and editors, which rewrite numbers such as ``1e30`` and ``1.0``."""
    if not _is_short_scalar(value):
        return ascii(value)
    text = json.dumps(value)
    return str(Fraction(text)) if isinstance(value, float) else text


def _checksum(copies: Mapping[str, Any]) -> str:
    text = json.dumps({name: _text(value) for name, value in copies.items()}, sort_keys=True)
    return f"{zlib.crc32(text.encode()):08x}"
