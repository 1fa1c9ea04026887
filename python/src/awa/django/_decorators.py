"""Detects decorators that shift a task's positional arguments, which ``functools.wraps`` hides from its signature."""

import ast
import inspect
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
    wrapped = getattr(function, "__wrapped__", None)
    # A decorator can declare its real signature. `wraps` copies that to the outer ones.
    if wrapped is None or getattr(function, "__signature__", None) is not getattr(wrapped, "__signature__", None):
        return True
    return (type(function) is not FunctionType or _passes_through(function, wrapped)) and keeps_positions(wrapped)


def _passes_through(wrapper: FunctionType, wrapped: object) -> bool:
    source = source_of(wrapper.__code__)
    try:
        nodes = list(ast.walk(ast.parse(f"if True:\n{source}" if source[:1].isspace() else source)))
        cells = zip(wrapper.__code__.co_freevars, wrapper.__closure__ or (), strict=True)
        names = {name for name, cell in cells if cell.cell_contents is wrapped}
    except (SyntaxError, ValueError):
        return False
    named, rest, _ = inspect.getargs(wrapper.__code__)
    if any(isinstance(it, ast.Name) and it.id == rest and isinstance(it.ctx, ast.Store) for it in nodes):
        return False
    received = named[: wrapper.__code__.co_argcount] + ([f"*{rest}"] if rest else [])
    calls = [[ast.unparse(part) for part in (it.func, *it.args)] for it in nodes if isinstance(it, ast.Call)]
    direct = [call[1:] for call in calls if call[0] in names]
    # Such as `retry(function, *args)` and `async_to_sync(function)(*args)`.
    indirect = [[word for word in call[1:] if word not in names] for call in calls if f"*{rest}" in call]
    passed = direct or indirect
    return bool(passed) and all(arguments == received for arguments in passed)
