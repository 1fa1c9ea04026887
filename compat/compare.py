"""Comparisons that allow additions, and report everything else."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

WORD = re.compile(r"[a-z_]+")
INTERNAL_TIME = re.compile(r"(9999|\+?0?10000)-\d\d-\d\dT")


def json_type(value: Any) -> str:
    names = {bool: "boolean", int: "integer", float: "number", str: "string", list: "array", dict: "object"}
    return names.get(type(value), "null")


def json_changes(old: Any, new: Any, path: str = "$", *, exact: bool = False) -> Iterator[str]:
    """Report the fields of `old` that `new` lacks, or has with another type.

    Booleans and single words, such as states and outcomes, must be equal. Sentences, ids, sizes and times may differ, and
    each element of an old array must match some new element. With `exact`, all values must be equal and in order.
    """
    if json_type(old) != json_type(new):
        yield f"{path} was {json_type(old)}, and is {json_type(new)}"
    elif isinstance(old, dict):
        for key, value in old.items():
            if key in new:
                yield from json_changes(value, new[key], f"{path}.{key}", exact=exact)
            else:
                yield f"{path}.{key} is missing"
    elif isinstance(old, list) and exact and len(old) == len(new):
        for index, (before, after) in enumerate(zip(old, new, strict=True)):
            yield from json_changes(before, after, f"{path}[{index}]", exact=True)
    elif isinstance(old, list) and not exact:
        for index, element in enumerate(old):
            candidates = [list(json_changes(element, other, f"{path}[{index}]")) for other in new]
            yield from min(candidates, key=len, default=[f"{path}[{index}] is missing"])
    elif old != new and (exact or isinstance(old, bool) or (isinstance(old, str) and WORD.fullmatch(old))):
        yield f"{path} was {old!r}, and is {new!r}"


def without_internal_times(value: Any) -> Any:
    """Drop the fields with times in the years 9999 and 10000, which only encode that a job is blocked."""
    if isinstance(value, dict):
        return {key: without_internal_times(of) for key, of in value.items() if not INTERNAL_TIME.match(str(of))}
    return [without_internal_times(element) for element in value] if isinstance(value, list) else value


class Parameter(NamedTuple):
    name: str
    type: str
    default: str | None
    positional: bool = True


def parameter_changes(old: Sequence[Parameter], new: Sequence[Parameter]) -> Iterator[str]:
    """Report why a call that fits `old` would fail, or mean something else, with `new`."""
    now = {parameter.name: parameter for parameter in new}
    for index, before in enumerate(old):
        after = now.pop(before.name, None)
        if after is None:
            yield f"lost the parameter {before.name}"
        elif before.positional and not (after.positional and new.index(after) == index):
            yield f"moved the parameter {before.name}"
        elif before.type != after.type:
            yield f"changed the type of {before.name} from {before.type} to {after.type}"
        elif before.default not in (None, after.default):
            yield f"changed the default of {before.name} from {before.default} to {after.default}"
    yield from (f"requires the new parameter {name}" for name, added in now.items() if added.default is None)


def signature_changes(old: Mapping[str, Sequence[Parameter]], new: Mapping[str, Sequence[Parameter]]) -> Iterator[str]:
    for name, parameters in sorted(old.items()):
        if name in new:
            yield from (f"{name} {change}" for change in parameter_changes(parameters, new[name]))
        else:
            yield f"removed or changed: {name}"
