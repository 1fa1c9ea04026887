"""Finds the task that a job's kind names, also if the task has moved and the kind is its old dotted path.

Anyone who can enqueue chooses a job's kind, and importing a module runs it. A script that imports a task looks just
like a module that re-exports it. So a name is followed through the source of modules that are not imported yet.
"""

import logging
import sys
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from functools import cache
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import Any

from ._execution import LOGGER
from ._hooks import forget_broken_hooks
from ._source import Exports, files_of, is_installed, members_of, modules_in
from ._tasks import REGISTRY, Task

_FORWARDS_ANY_NAME = ("import *", "modules[__name__]", "__getattr__")


class Project:
    """An application, whose tasks are those that it has imported."""

    def source_of(self, module: str) -> Path | None:
        return next(files_of(module), None)

    def kind_of(self, member: object) -> str | None:
        """Return the kind of a task that is named after its function, and ``None`` for anything else."""
        # `isinstance` would evaluate lazy objects.
        if type(member) is Task and member.kind in REGISTRY and REGISTRY[member.kind].function == member.kind:
            return member.kind
        return None

    def load(self, path: str) -> None:
        """Import the task that is defined at this dotted path, if tasks are imported on demand."""

    def find(self, kind: str) -> str | None:
        """Return the registered kind of the task that runs jobs of this kind. Raises if its module cannot be imported."""
        self.load(kind)
        if kind in REGISTRY:
            return kind
        if found := _Search(self).follow(kind):
            self.load(found)
        return found if found in REGISTRY else None

    def other_names(self, kinds: Collection[str]) -> dict[str, str]:
        """Return the other dotted paths of these registered tasks, each with its task's kind."""
        kinds = {kind for kind in kinds if REGISTRY[kind].function == kind}
        names = _Search(self, kinds).names() if kinds else {}
        return {name: kind for name, kind in names.items() if name not in REGISTRY}

    def members_of(self, module: str) -> dict[str, Any]:
        """Import a module, or wait for the thread that is importing it, and return its members. A lazy module stays unloaded."""
        members = members_of(sys.modules.get(module))
        is_importing = getattr(members.get("__spec__"), "_initializing", False)
        return members_of(self.import_module(module)) if is_importing or module not in sys.modules else members

    def import_module(self, module: str) -> ModuleType:
        known = set(REGISTRY)
        try:
            imported = import_module(module)
            # A thread that has waited for another's import gets the module even if that failed.
            if sys.modules.get(module) is not imported:
                raise ImportError(f"importing {module} failed in another thread")
            return imported
        except BaseException:
            # Its first tasks and hooks would run without the rest of the module, and so would those of a broken module that it imports.
            for kind, registration in list(REGISTRY.items()):
                home = registration.function.rpartition(".")[0]
                if home == module or (kind not in known and home not in sys.modules and self.source_of(home)):
                    REGISTRY.pop(kind, None)
            forget_broken_hooks()
            raise


def project(*, is_django: bool) -> Project:
    if not is_django:
        return Project()
    from .django._discovery import PROJECT

    return PROJECT


class _Search:
    """Follows dotted paths to any task or, if ``kinds`` are given, only to those registered tasks."""

    def __init__(self, project: Project, kinds: Collection[str] = ()) -> None:
        self.project = project
        self.kinds = kinds
        self.followed: dict[str, str | None] = {}
        self.exports_of = cache(self._read)

    def _read(self, module: str) -> Exports | None:
        path = self.project.source_of(module)
        return Exports(module, path) if path else None

    def kind_of(self, member: object) -> str | None:
        kind = self.project.kind_of(member)
        return kind if not self.kinds or kind in self.kinds else None

    def follow(self, path: str) -> str | None:
        if path not in self.followed:
            # Ends a cycle of imports.
            self.followed[path] = None
            self.followed[path] = self._follow(path)
        return self.followed[path]

    def _follow(self, path: str) -> str | None:
        module, _, name = path.rpartition(".")
        if not self.kinds:
            self.project.load(path)
        if module in sys.modules:
            members = self.project.members_of(module)
            if name in members or "__getattr__" not in members:
                return self.kind_of(members.get(name))
        if not (exports := self.exports_of(module)):
            return None
        origins = () if module in sys.modules else exports.origins_of(name)
        found = sorted({kind for origin in origins if (kind := self.follow(origin))})
        if len(found) > 1:
            raise ImportError(f"{path} may be {' or '.join(found)}: import {module} when the worker starts")
        if found:
            return found[0]
        # `__getattr__` may import anything, so it is called only for a name that its source links to a task.
        may_run_script = self.project.source_of(path) or (module not in sys.modules and exports.runs_code)
        if not may_run_script and any(self.is_task(forward) for forward in exports.forwards_of(name)):
            return self.kind_of(getattr(self.project.import_module(module), name, None))
        return None

    def is_task(self, path: str) -> bool:
        module, _, name = path.rpartition(".")
        exports = None if self.kinds or module in sys.modules else self.exports_of(module)
        return bool((exports and name in exports.tasks) or self.follow(path))

    def names(self) -> dict[str, str]:
        """Return the tasks' dotted paths, in the imported modules and in the source around the tasks."""
        found = {
            f"{module}.{name}": kind
            for module, imported in sys.modules.copy().items()
            for name, member in members_of(imported).copy().items()
            if (kind := self.kind_of(member))
        }
        neighbours = dict(self.neighbours())
        searched: set[str] = set()
        # An alias may be exported again.
        while names := {path.rpartition(".")[2] for path in found} - searched:
            searched |= names
            hints = [*_FORWARDS_ANY_NAME, *names]
            for module in (module for module, text in neighbours.items() if any(hint.encode() in text for hint in hints)):
                with _tolerating(module):
                    found.update(self.names_in(module, names))
        return found

    def names_in(self, module: str, names: set[str]) -> Iterator[tuple[str, str]]:
        if exports := self.exports_of(module):
            aliases = {name for name, paths in exports.origins.items() for path in paths if path.rpartition(".")[2] in names}
            for name in names | aliases | {old for old, new in exports.renamed.items() if new & names}:
                with _tolerating(path := f"{module}.{name}"):
                    if kind := self.follow(path):
                        yield path, kind

    def neighbours(self) -> Iterator[tuple[str, bytes]]:
        """Yield the source of each module in the tasks' source trees, or in their packages if those are installed."""
        trees = set()
        for top in {kind.partition(".")[0] for kind in self.kinds}:
            members = members_of(sys.modules.get(top))
            for path in map(Path, filter(None, members.get("__path__", [members.get("__file__")]))):
                trees.add((top, path))
                if not is_installed(path):
                    trees.add(("", path.parent))
        for module, path in {found for tree in trees for found in modules_in(*tree)}:
            with _tolerating(module):
                yield module, path.read_bytes()


@contextmanager
def _tolerating(path: str) -> Iterator[None]:
    """A fault in an unrelated module must not stop the worker. A job that names the module reports the error."""
    try:
        yield
    except (Exception, SystemExit):
        logging.getLogger(LOGGER).debug("cannot search %s for a moved task", path, exc_info=True)
