"""Shares work between checks that run concurrently."""

import functools
import threading
from collections.abc import Callable, Hashable
from typing import ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")


def once(function: Callable[P, T]) -> Callable[P, T]:
    """Like `functools.cache`, except that concurrent calls with equal arguments share one result."""
    locks: dict[Hashable, threading.Lock] = {}
    results: dict[Hashable, T] = {}

    @functools.wraps(function)
    def shared(*arguments: P.args, **named: P.kwargs) -> T:
        key = (arguments, *named.items())
        with locks.setdefault(key, threading.Lock()):
            if key not in results:
                results[key] = function(*arguments, **named)
            return results[key]

    return shared
