"""Writes floats so that jsonb, which has only exact decimals, returns them as the same floats."""

import re
from decimal import Decimal

# A string, whose content is left alone, or a number.
_TOKEN = re.compile(r'"[^"\\]*(?:\\.[^"\\]*)*"|-?\d+(?:\.\d+)?(?:[eE][-+]?\d+)?')
# Longer exponents are beyond a float's range.
_FLOAT = re.compile(r"-?\d+(?:\.\d+|(?:\.\d+)?[eE][-+]?\d{1,3})")
_MAY_CHANGE = re.compile(r"\d[eE][+\d]|-0\.0")
# A decimal has no negative zero, but this number is too small for a float, and so is read as -0.0.
_NEGATIVE_ZERO = "-1e-324"


def keeping_floats(json_text: str) -> str:
    """jsonb keeps the digits after a point, so 1e22 would return as an integer without its ``.0``."""
    return _TOKEN.sub(_rewritten, json_text) if _MAY_CHANGE.search(json_text) else json_text


def _rewritten(match: re.Match[str]) -> str:
    token = match[0]
    if not _FLOAT.fullmatch(token):
        return token
    number = Decimal(token)
    if number.is_zero() and number.is_signed():
        return _NEGATIVE_ZERO
    digits = format(number, "f")
    return token if "." in digits else f"{digits}.0"
