"""Shares work between checks that run concurrently."""

import functools
import threading
from collections.abc import Callable, Hashable
from typing import Generic, ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")


class Once(Generic[T]):
    """Computes one value for each key. Other threads that need the value wait for it."""

    def __init__(self) -> None:
        self._locks: dict[Hashable, threading.Lock] = {}
        self._values: dict[Hashable, T] = {}

    def get(self, key: Hashable, compute: Callable[[], T]) -> T:
        with self._locks.setdefault(key, threading.Lock()):
            if key not in self._values:
                self._values[key] = compute()
            return self._values[key]


def once(function: Callable[P, T]) -> Callable[P, T]:
    """Like `functools.cache`, except that concurrent calls with equal arguments share one result."""
    results: Once[T] = Once()

    @functools.wraps(function)
    def shared(*arguments: P.args, **named: P.kwargs) -> T:
        return results.get((arguments, *named.items()), lambda: function(*arguments, **named))

    return shared
