"""Matches the arguments of a call with a task's parameters.

``functools.wraps`` gives a decorator the signature of the function beneath it, even if it inserts or drops
positional arguments. So positions count only under decorators that are known to pass them on.
"""

import inspect
from collections.abc import Mapping, Sequence
from functools import cache
from types import FunctionType
from typing import Any

# contextlib has the wrapper of `transaction.atomic`, and of other context managers that serve as decorators.
_TRANSPARENT_PACKAGES = ("django", "contextlib")

signature_of = cache(inspect.signature)


@cache
def keeps_positions(function: Any) -> bool:
    """Whether positional arguments reach the parameters that the signature names."""
    wrapped = getattr(function, "__wrapped__", None)
    # A decorator can declare its real signature. `wraps` copies that to the outer ones.
    if wrapped is None or getattr(function, "__signature__", None) is not getattr(wrapped, "__signature__", None):
        return True
    # `wraps` overwrites `__module__`, but not the globals.
    module = function.__globals__.get("__name__", "") if type(function) is FunctionType else ""
    return module.partition(".")[0] in _TRANSPARENT_PACKAGES and keeps_positions(wrapped)


def known_arguments(function: Any, args: Sequence[Any], kwargs: Mapping[str, Any], *, injected: int = 0) -> dict[str, Any]:
    """Return the values that the parameters are known to get, with defaults. Raise ``TypeError`` if the call doesn't fit.

    The framework passes ``injected`` arguments before ``args``.
    """
    signature = signature_of(function)
    if keeps_positions(function):
        bound = signature.bind(*[None] * injected, *args, **kwargs)
    elif args or not kwargs.keys() <= signature.parameters.keys():
        # The decorator may pass these arguments to any parameter, instead of its default.
        return dict(kwargs)
    else:
        bound = signature.bind_partial(*[None] * injected, **kwargs)
    bound.apply_defaults()
    return dict(list(bound.arguments.items())[injected:])
