"""The description of a kind of stored database."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from ..build import Tree
from ..server import Database, Roles


@dataclass(frozen=True)
class Form:
    """Stored data that a dump exists to preserve."""

    name: str
    query: str
    """Returns a row on the dump's own schema if the data is there."""
    versions: Sequence[int] | None = None
    """The schema versions of the dumps that have it, unless all do."""
    is_converted: bool = False
    """Whether the migration replaces it, so that the query then returns no row."""


@dataclass(frozen=True)
class Scenario:
    versions: Sequence[int]
    """The schema versions of its dumps."""
    forms: Sequence[Form]
    populate: Callable[[Tree, Database], None] | None
    """Fills an installation of the newest release. It is `None` if that release cannot store the forms."""
    snapshot: Callable[[Path, Database], Any]
    """Reads the record, which is stored beside the dump."""
    finish: Callable[[Tree, Roles, Any], Iterator[str]]
    """Runs the jobs of a migrated dump, given its record, and reports what went wrong."""
    convert: Callable[[Any], None] | None = None
    """Changes the record as the migration should change the data."""
