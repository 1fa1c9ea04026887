"""Notices a deploy that has changed the code under a running worker, so that the worker never runs two releases.

The worker's command records when it started, and which directories its code is in. A task process may import a module from
those directories only if they are still the same, and the module's file has not changed since.
"""

import json
import os
import sys
import sysconfig
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec
from pathlib import Path
from types import ModuleType

from ._attempt import CURRENT, Unsupported
from ._source import is_installed, members_of, modules_in

_VARIABLE = "AWA_RELEASE"


def recorded(modules: Iterable[str]) -> dict[str, str]:
    """Return the variables that describe the current release of an application with these modules."""
    identities = {str(root): _identity(root) for root in _roots(modules) if os.path.isdir(root)}
    return {_VARIABLE: json.dumps({"since_ns": time.time_ns(), "roots": identities})}


def _roots(modules: Iterable[str]) -> Iterator[Path]:
    directories = list(sys.path)
    main = members_of(sys.modules["__main__"])
    # The import path has a script's directory without its symbolic links.
    if "__file__" in main and main["__spec__"] is None:
        directories.append(os.path.dirname(main["__file__"]))
    # An editable install need not be on the import path.
    for module in filter(None, [*modules, os.environ.get("DJANGO_SETTINGS_MODULE")]):
        directories.extend(map(os.path.dirname, _package_path(module.partition(".")[0])))
    for root in map(Path, map(os.path.abspath, directories)):
        is_standard = root.is_relative_to(sysconfig.get_path("stdlib")) and not is_installed(root)
        # A service's default directory is `/`, which also holds temporary files.
        if not is_standard and root != root.parent:
            yield root


def _package_path(name: str) -> Iterable[str]:
    spec = members_of(sys.modules[name]).get("__spec__") if name in sys.modules else find_spec(name)
    return (spec and spec.submodule_search_locations) or ()


def _identity(directory: Path) -> list[int] | None:
    try:
        status = directory.stat()
    except FileNotFoundError:
        return None
    return [status.st_dev, status.st_ino]


class Release:
    """The code that the worker was started with. Its methods return a path that has changed since, if there is one."""

    def __init__(self, since_ns: int, roots: dict[str, list[int]]) -> None:
        self._since_ns = since_ns
        self._roots = {Path(root): identity for root, identity in roots.items()}
        own = [root for root in self._roots if not is_installed(root)]
        self._sources = {module: path for root in own for module, path in modules_in("", root) if os.path.exists(path)}

    @classmethod
    def of_worker(cls) -> "Release | None":
        """Return ``None`` if the worker was started by ``awa work --exec``."""
        record = os.environ.pop(_VARIABLE, None)
        return cls(**json.loads(record)) if record else None

    def changed_import(self) -> Path | None:
        """Check what this process has imported."""
        files = (members_of(module).get("__file__") for module in sys.modules.copy().values())
        paths = (Path(file) for file in files if isinstance(file, str) and os.path.exists(file))
        changed = (path for path in paths if self._is_newer(path) and self._roots_of(path))
        return self._replaced(self._roots) or next(changed, None)

    def changed_source(self) -> Path | None:
        """Check the application's modules that this process may still import."""
        paths = (path for module, path in self._sources.items() if module not in sys.modules)
        return self._replaced(self._roots) or next(filter(self._is_newer, paths), None)

    def changed_module(self, name: str, spec: ModuleSpec | None) -> Path | None:
        """Check a module that is about to be imported. Without a ``spec``, it was not found."""
        if spec is None:
            expected = [*self._roots, self._sources[name]] if name in self._sources else self._roots
            return next((path for path in expected if not path.exists()), None)
        if spec.origin is None:
            return None
        path = Path(spec.origin)
        roots = self._roots_of(path)
        return self._replaced(roots) or (path if roots and path.exists() and self._is_newer(path) else None)

    def _roots_of(self, path: Path) -> list[Path]:
        """A file in a directory such as ``.cache`` is no part of the release."""
        roots = (root for root in self._roots if path.is_relative_to(root))
        return [root for root in roots if all(map(str.isidentifier, path.parent.relative_to(root).parts))]

    def _replaced(self, roots: Iterable[Path]) -> Path | None:
        return next((root for root in roots if _identity(root) != self._roots[root]), None)

    def _is_newer(self, path: Path) -> bool:
        """A removed file counts too. This reads the time of the last status change, because deploys preserve modification times."""
        try:
            status = path.stat()
            # A further hard link to the file, as uv makes for each environment, changes its status but not its directory's.
            is_only_linked = status.st_nlink > 1 and max(status.st_mtime_ns, path.parent.stat().st_ctime_ns) <= self._since_ns
        except FileNotFoundError:
            return True
        # A time in the future comes from another host's clock.
        return not is_only_linked and self._since_ns < status.st_ctime_ns <= time.time_ns()


def describe(changed: Path) -> str:
    return f"{changed} has changed since the worker started"


class ImportGuard:
    """Stands before Python's own finder, and rejects the modules of another release."""

    def __init__(self, release: Release, report: Callable[[str], None]) -> None:
        self._release = release
        self._report = report

    def install(self) -> None:
        sys.meta_path.insert(sys.meta_path.index(PathFinder), self)

    def find_spec(self, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, path, target)
        changed = self._release.changed_module(name, spec)
        if changed is None:
            return spec
        self._report(describe(changed))
        attempt = CURRENT.get(None)
        # A job with one attempt must not start twice. An `ImportError` could make the task choose a fallback.
        error = Unsupported if attempt and attempt.max_attempts > 1 else RuntimeError
        raise error(f"cannot import {name}: {describe(changed)}")
