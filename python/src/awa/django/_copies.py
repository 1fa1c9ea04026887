"""Copies of a task's parameters at the top level of its job's args, where searches, groups and ordering keys look.

The task receives only ``args`` and ``kwargs``, so workers that predate the copies ignore them.
"""

import json
import re
import zlib
from collections.abc import Mapping
from enum import Enum
from fractions import Fraction
from math import isfinite
from typing import Any

from ._decorators import keeps_positions, source_of
from ._options import arguments_of, signature_of

# The checksum of the copies, which distinguishes an edited copy from an edited argument or a changed default.
_CHECKSUM = "$awa.copies"
_ENVELOPE = frozenset({"args", "kwargs", "priority", "backend", "secret", "run_after", _CHECKSUM})
# jsonb cannot hold NUL or surrogates.
_SHORT_TEXT = re.compile("[^\0\ud800-\udfff]{0,255}")
_CREDENTIAL = re.compile(r"secret|token|passw|passphrase|credential|(api|access|private|signing)_?key", re.IGNORECASE)


def with_copies(task: Any, call: dict[str, Any]) -> dict[str, Any]:
    passed = [*call["args"], *call["kwargs"].values()]
    copies = {
        name: value
        for name, value in _parameters(task, call).items()
        if name not in _ENVELOPE and _is_short_scalar(value) and (value in passed or _is_public_default(task.func, name, value))
    }
    return {**call, **copies, _CHECKSUM: _checksum(copies)} if copies else call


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
    found = dict(call["kwargs"])
    if not keeps_positions(task.func):
        return found
    try:
        arguments = arguments_of(task, call["args"], call["kwargs"])
    except TypeError:
        # Django accepts such a call, and a decorator or a newer worker may be able to run it.
        return found
    for it in list(signature_of(task.func).parameters.values())[1 if task.takes_context else 0 :]:
        if it.kind not in (it.VAR_POSITIONAL, it.VAR_KEYWORD):
            found[it.name] = arguments[it.name]
    return found


def _is_public_default(function: Any, name: str, value: object) -> bool:
    """A default such as ``dsn=settings.DSN`` is not part of the call, and must not reach the database."""
    if not isinstance(value, str) or isinstance(value, Enum):
        return True
    is_literal = any(quote + value + quote in source_of(function) for quote in "'\"")
    return is_literal and "://" not in value and not _CREDENTIAL.search(name)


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
