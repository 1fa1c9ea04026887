"""Detects decorators that shift a task's positional arguments, which ``functools.wraps`` hides from its signature."""

import ast
import inspect
import re
from functools import cache
from tokenize import TokenError
from types import FunctionType
from typing import Any


@cache
def source_of(code: Any) -> str:
    try:
        return inspect.getsource(code)
    except (OSError, TypeError, SyntaxError, TokenError):
        # The file is absent, or a deploy has replaced it.
        return ""


@cache
def keeps_positions(function: Any) -> bool:
    """Whether positional arguments reach the parameters that the signature names."""
    return all(it.passes_through() for it in _wrappers(function))


@cache
def position_of(function: Any, index: int) -> int | None:
    """Return the position at which an argument reaches the signature, or ``None`` if a decorator obscures it."""
    for wrapper in _wrappers(function):
        if (moved := wrapper.position_of(index)) is None:
            return None
        index = moved
    return index


def _wrappers(function: Any) -> "list[_Wrapper]":
    wrapped = getattr(function, "__wrapped__", None)
    # A decorator can declare its real signature. `wraps` copies that to the outer ones.
    if wrapped is None or getattr(function, "__signature__", None) is not getattr(wrapped, "__signature__", None):
        return []
    return ([_Wrapper(function, wrapped)] if type(function) is FunctionType else []) + _wrappers(wrapped)


class _Wrapper:
    """The positional arguments that a decorator's function receives and passes on, as source text."""

    def __init__(self, wrapper: FunctionType, wrapped: Any) -> None:
        source = source_of(wrapper.__code__)
        try:
            nodes = list(ast.walk(ast.parse(f"if True:\n{source}" if source[:1].isspace() else source)))
            cells = zip(wrapper.__code__.co_freevars, wrapper.__closure__ or (), strict=True)
            names = {name for name, cell in cells if cell.cell_contents is wrapped}
        except (SyntaxError, ValueError):
            nodes, names = [], set()
        named, rest, _ = inspect.getargs(wrapper.__code__)
        self._wrapped = wrapped
        self._is_rebound = any(isinstance(it, ast.Name) and it.id == rest and isinstance(it.ctx, ast.Store) for it in nodes)
        self._received = named[: wrapper.__code__.co_argcount] + ([f"*{rest}"] if rest else [])
        calls = [[ast.unparse(part) for part in (it.func, *it.args)] for it in nodes if isinstance(it, ast.Call)]
        self._direct = [call[1:] for call in calls if call[0] in names]
        # Such as `retry(function, *args)` and `async_to_sync(function)(*args)`.
        spread = [call for call in calls if f"*{rest}" in call]
        self._indirect = [[word for word in call[1:] if word not in names] for call in spread]
        self._after_function = [call[at + 1 :] for call in spread for name in names for at in _uses(name, call)]

    def passes_through(self) -> bool:
        passed = self._direct or self._indirect
        return bool(passed) and not self._is_rebound and all(arguments == self._received for arguments in passed)

    def position_of(self, index: int) -> int | None:
        """Trust the signature, unless the source contradicts it."""
        if self.passes_through() or not self._received:
            return index
        own = min(index, len(self._received) - 1)
        name = self._received[own]
        parameters = list(inspect.signature(self._wrapped).parameters)
        if name in parameters and own == index and keeps_positions(self._wrapped):
            return parameters.index(name)
        found = {_place_in(call, name) for call in self._direct or self._after_function or self._indirect} or {own}
        place = found.pop()
        # A helper may keep the additional arguments for itself.
        if place is None or found or self._is_rebound or (place != own and not self._direct):
            return None
        return place + index - own


def _place_in(call: list[str], name: str) -> int | None:
    places = [call.index(name)] if name in call else _uses(name, call)
    return places[0] if len(places) == 1 and not any(word.startswith("*") for word in call[: places[0]]) else None


def _uses(name: str, words: list[str]) -> list[int]:
    return [at for at, word in enumerate(words) if name in re.findall(r"\w+", word)]
