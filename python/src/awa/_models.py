"""Converts Pydantic models to JSON and back.

The JSON has every value, because defaults can be computed or changed in place. Validation would then mark every
field as set, so one more member lists the fields that were set, for each model inside the outermost:

    {"name": "Ada", "home": {"city": "Bath", "zip": null}, "$awa.fields_set": {".home": ["city"]}}
"""

import dataclasses
import json
import sys
from collections import deque
from collections.abc import Iterator, Mapping
from typing import Any

from ._checks import InvalidArgument

_FIELDS_SET = "$awa.fields_set"
# Holds the JSON of a model that is not stored as an object, if it needs that member.
_ROOT = "$awa.root"


def is_model(kind: type) -> bool:
    pydantic = sys.modules.get("pydantic")
    return pydantic is not None and issubclass(kind, pydantic.BaseModel)


def dump_model(model: Any, place: str) -> Any:
    try:
        text = model.model_dump_json(by_alias=True, round_trip=True)
        restored = type(model).model_validate_json(text)
    except ValueError as error:
        raise InvalidArgument(f"{place} does not survive Pydantic's JSON: {error}") from error
    # Secrets are masked, for example, and fields can be excluded.
    if changed := _changed_members(model, restored):
        raise InvalidArgument(f"{place}.{changed[0]} does not survive Pydantic's JSON")

    data = json.loads(text)
    if isinstance(data, dict) and (reserved := data.keys() & {_FIELDS_SET, _ROOT}):
        raise InvalidArgument(f"{place} has the member {min(reserved)}, whose name is reserved")
    given = _fields_sets(model)
    validated = dict(_fields_sets(restored))
    differing = {path: names for path, names in given if validated.get(path) != names}
    _mark_as_set(restored, differing)
    if _fields_sets(restored) != given:
        raise InvalidArgument(f"{place} contains models whose set fields cannot be stored: put them in a list")
    if not differing:
        return data
    members = data if isinstance(data, dict) else {_ROOT: data}
    return {**members, _FIELDS_SET: differing}


def load_model(kind: Any, data: Any) -> Any:
    if not isinstance(data, dict) or _FIELDS_SET not in data:
        return kind.model_validate_json(json.dumps(data))
    members = dict(data)
    fields_sets = members.pop(_FIELDS_SET)
    if not isinstance(fields_sets, dict) or not all(isinstance(names, list) for names in fields_sets.values()):
        raise ValueError(f"{_FIELDS_SET} must map paths to lists of names")
    model = kind.model_validate_json(json.dumps(members.get(_ROOT, members)))
    _mark_as_set(model, fields_sets)
    return model


def _values_of(model: Any) -> dict[str, Any]:
    """Unlike ``dict(model)``, this omits cached properties."""
    fields = {name: value for name, value in vars(model).items() if name in type(model).model_fields}
    return fields | (model.model_extra or {})


def _changed_members(model: Any, restored: Any) -> list[str]:
    before = _values_of(model) | (model.__pydantic_private__ or {})
    after = _values_of(restored) | (restored.__pydantic_private__ or {})
    return [name for name, value in before.items() if name not in after or after[name] != value]


def _fields_sets(outermost: Any) -> list[tuple[str, list[str]]]:
    return sorted((path, sorted(model.model_fields_set)) for path, model in _models_in(outermost, ""))


def _mark_as_set(outermost: Any, fields_sets: Mapping[str, list[str]]) -> None:
    for path, model in _models_in(outermost, ""):
        if path in fields_sets:
            model.model_fields_set.clear()
            # A deploy may have removed a field.
            model.model_fields_set.update(_values_of(model).keys() & fields_sets[path])


def _models_in(value: Any, path: str) -> Iterator[tuple[str, Any]]:
    if is_model(type(value)):
        yield path or ".", value
    for step, member in _members_of(value):
        yield from _models_in(member, path + step)


def _members_of(value: Any) -> list[tuple[str, Any]]:
    """Return a value's members, each with a step that names it in any process."""
    if is_model(type(value)):
        return [(f".{name}", member) for name, member in _values_of(value).items()]
    if dataclasses.is_dataclass(type(value)):
        return [(f".{field.name}", getattr(value, field.name, None)) for field in dataclasses.fields(value)]
    if isinstance(value, Mapping):
        return [(f"[{str(key)!r}]", member) for key, member in value.items()]
    if isinstance(value, (list, tuple, deque)):
        return [(f"[{index}]", member) for index, member in enumerate(value)]
    if isinstance(value, (set, frozenset)):
        return [(f"[{member!r}]", member) for member in value]
    return []
