"""Finds a project's tasks by reading its source.

Anyone who can enqueue chooses a job's kind, and importing a module runs it. So a module is imported only if its
source defines a Django task of that name.
"""

import ast
import logging
import os
import re
import sys
from collections.abc import Collection, Iterator
from functools import lru_cache
from importlib import import_module
from importlib.util import resolve_name
from pathlib import Path
from types import ModuleType

from django.apps import apps
from django.conf import settings
from django.utils.module_loading import autodiscover_modules

from .._execution import LOGGER
from .._hooks import forget_broken_hooks
from .._tasks import REGISTRY
from ._settings import backends

_DECORATOR = re.compile(r"django[._]tasks(\.base)?\.task")
# Spares most files from being parsed at startup.
_MAY_HAVE_TASKS = re.compile(rb"@[\w.]*task|django[._]tasks|import tasks|(from|import) awa\b")
_NOT_AT_STARTUP = re.compile(r"tests?|test_.*|.*_tests?|conftest|migrations|__main__")


def import_tasks(*, scans: bool = True, queues: Collection[str] | None = None) -> None:
    """Import each app's ``tasks`` module and, with ``scans``, the modules with tasks or hooks in the project's packages.

    A worker passes the ``queues`` that it was given, if any. It does not need the modules of other queues, whose
    libraries its host may lack.
    """
    autodiscover_modules("tasks")
    packages = _packages() if scans else {}
    # An app inside another package may have a shorter name, and must not be imported under both.
    skipped = {directory.resolve() for directory in packages.values()}
    broken: list[tuple[str, Path, BaseException]] = []
    for package, directory in packages.items():
        for module, path in _modules(package, directory, skipped):
            try:
                if module not in sys.modules and _has_tasks_or_hooks(module, path):
                    _import(module)
            except (Exception, SystemExit) as error:
                # A broken deploy must claim no jobs, but a library may have an optional part.
                if {"site-packages", "dist-packages"}.isdisjoint(path.parts):
                    broken.append((module, path, error))
                else:
                    logging.getLogger(LOGGER).exception("cannot import the tasks of %s", module)
    # Without `--queue`, the imported tasks decide which queues are served, and an unknown queue may be one of them.
    served: Collection[object] | None = None if queues is None else queues or [*default_queues(scans=scans), None]
    for module, path, failure in broken:
        if served is None or _is_needed(module, path, served):
            raise failure
        warning = "cannot import %s, so this worker defers its tasks and runs none of its hooks: %r"
        logging.getLogger(LOGGER).warning(warning, module, failure)


def default_queues(*, scans: bool) -> set[str]:
    """Return the queues of a worker without ``--queue``: its tasks' and, with ``scans``, the first backend's."""
    listed = {queue for backend in backends()[:1] for queue in backend.queues if scans}
    return listed | {queue for registration in REGISTRY.values() for queue in registration.queues}


def _is_needed(module: str, path: Path, queues: Collection[object]) -> bool:
    """Whether the source of a module puts a task in one of these queues, or has hooks that belong to no queue."""
    if own := _queues_in(module, path):
        return any(queue in queues for queue in own)
    # Hooks in a package that cannot be imported belong to that package's tasks.
    package = module.rpartition(".")[0]
    if package in sys.modules or not (init := _source_of(package)):
        return True
    theirs = [queue for sibling in _modules(package, init.parent, set()) for queue in _queues_in(*sibling)]
    return not theirs or any(queue in queues for queue in theirs)


def _queues_in(module: str, path: Path) -> list[object]:
    """Return the queue of each task in a module. It is ``None`` if the source doesn't tell, and empty if Awa doesn't run it."""
    source = _source(module, path)
    others = list(getattr(settings, "TASKS", {}).keys() - {backend.alias for backend in backends()})
    queues = [
        "" if source.option_of(decorator, "backend") in others else source.option_of(decorator, "queue_name")
        for decorator in _tasks_in(module, path).values()
    ]
    return queues + [source.option_of(it, "queue") for it in source.decorators if source.path_of(it) == "awa.task"]


def import_task(kind: str) -> bool:
    """Register the task with this dotted path, and return whether there is one."""
    module, _, name = kind.rpartition(".")
    if module not in sys.modules and not ((path := _source_of(module)) and name in _tasks_in(module, path)):
        return False
    # This also waits for another thread that is importing the module.
    members = list(vars(_import(module)).values())
    if kind not in REGISTRY and backends():
        from ._framework import base
        from ._handlers import register

        # A task that was defined for another backend, and enqueued with `using(backend=...)`.
        for member in members:
            if issubclass(type(member), base.Task) and member.module_path == kind:
                register(member, ())
    return kind in REGISTRY


def _import(module: str) -> ModuleType:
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
            if home == module or (kind not in known and home not in sys.modules and _source_of(home)):
                REGISTRY.pop(kind, None)
        forget_broken_hooks()
        raise


def _packages() -> dict[str, Path]:
    """Return the directories of the installed apps, and of the package that holds the settings."""
    packages = {app.name: Path(app.path) for app in apps.get_app_configs()}
    top = sys.modules.get(os.environ.get("DJANGO_SETTINGS_MODULE", "").partition(".")[0])
    if top and hasattr(top, "__path__"):
        packages[top.__name__] = Path(top.__path__[0])
    return {name: path for name, path in packages.items() if name.partition(".")[0] not in ("django", "awa")}


def _is_upload(path: Path) -> bool:
    if not settings.MEDIA_ROOT or not path.resolve().is_relative_to(media := Path(settings.MEDIA_ROOT).resolve()):
        return False
    return not any(directory.resolve().is_relative_to(media) for directory in _packages().values())


def _modules(package: str, directory: Path, skipped: set[Path]) -> Iterator[tuple[str, Path]]:
    for path in sorted(directory.glob("*")):
        name = path.name.removesuffix(".py")
        if not name.isidentifier() or _NOT_AT_STARTUP.fullmatch(name):
            continue
        if path.suffix == ".py":
            yield package if name == "__init__" else f"{package}.{name}", path
        elif os.path.isfile(path / "__init__.py") and path.resolve() not in skipped and not _is_upload(path):
            yield from _modules(f"{package}.{name}", path, skipped)


def _source_of(module: str) -> Path | None:
    """Return a module's file, without importing anything."""
    parts = module.split(".")
    if not all(map(str.isidentifier, parts)):
        return None
    inside = [(name, path) for name, path in _packages().items() if f"{module}.".startswith(f"{name}.")]
    stems = [path.joinpath(*parts[name.count(".") + 1 :]) for name, path in inside]
    stems += [Path(root, *parts) for root in sys.path]
    files = (file for stem in stems for file in (stem / "__init__.py", stem.with_suffix(".py")))
    return next((file for file in files if os.path.isfile(file) and not _is_upload(file)), None)


def _has_tasks_or_hooks(module: str, path: Path) -> bool:
    if not _MAY_HAVE_TASKS.search(path.read_bytes()):
        return False
    source = _source(module, path)
    return bool(set(map(source.path_of, source.decorators)) & {"awa.lifespan", "awa.around_attempt"} or _tasks_in(module, path))


def _tasks_in(module: str, path: Path) -> dict[str, ast.expr]:
    """Return the names of the functions that a module makes tasks of, each with its decorator."""
    source = _source(module, path)
    tasks: dict[str, ast.expr] = {}
    for node in source.statements:
        if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
            for decorator in filter(source.makes_tasks, node.decorator_list):
                tasks[node.name] = decorator
        elif isinstance(node, ast.Assign) and isinstance(node.value, ast.Call) and source.makes_tasks(node.value):
            tasks |= dict.fromkeys(map(ast.unparse, node.value.args), node.value)
    return tasks


class _Source:
    """A module's top level."""

    def __init__(self, module: str, path: Path) -> None:
        self.module, self.statements = module, list(_top_level(ast.parse(path.read_bytes(), path)))
        self.decorators: list[ast.expr] = [it for node in self.statements for it in getattr(node, "decorator_list", ())]
        package = module if path.stem == "__init__" else module.rpartition(".")[0]
        self.imports: dict[str, str] = {}
        for node in self.statements:
            if isinstance(node, ast.ImportFrom):
                origin = resolve_name("." * node.level + (node.module or ""), package)
                # The first binding wins over a fallback after `except ImportError`.
                self.imports = {it.asname or it.name: f"{origin}.{it.name}" for it in node.names} | self.imports
            elif isinstance(node, ast.Import):
                self.imports |= {it.asname: it.name for it in node.names if it.asname}

    def path_of(self, expression: ast.expr) -> str:
        while isinstance(expression, ast.Call):
            expression = expression.func
        first, dot, rest = ast.unparse(expression).partition(".")
        return self.imports.get(first, first if dot else f"{self.module}.{first}") + dot + rest

    def makes_tasks(self, decorator: ast.expr, hops: int = 4) -> bool:
        """Whether this is ``task``, or an alias or wrapper of it."""
        path = self.path_of(decorator)
        if _DECORATOR.fullmatch(path):
            return True
        module, _, name = path.rpartition(".")
        if not hops or not (file := _source_of(module)):
            return False
        home = _source(module, file)
        return home.makes_tasks(ast.Name(name), hops - 1) if name in home.imports else home._wraps_task(name)

    def option_of(self, decorator: ast.expr, option: str, hops: int = 4) -> object:
        """Return the queue or backend of a decorator's tasks, or ``None`` if only running the module would tell."""
        while isinstance(decorator, ast.Call):
            keywords = {it.arg: it.value for it in decorator.keywords}
            if option in keywords:
                return self._value_of(keywords[option])
            # `**options`
            if None in keywords:
                return None
            decorator = decorator.func
        if _DECORATOR.fullmatch(path := self.path_of(decorator)) or path == "awa.task":
            return "default"
        return next((home.option_of(value, option, hops - 1) for home, value in self._bindings(decorator) if hops), None)

    def _value_of(self, expression: ast.expr, hops: int = 4) -> object:
        """Return the value of a literal, a setting or a module's constant."""
        if isinstance(expression, ast.Constant):
            return expression.value
        if isinstance(expression, ast.Attribute) and self.path_of(expression.value) == "django.conf.settings":
            return getattr(settings, expression.attr, None)
        return next((home._value_of(value, hops - 1) for home, value in self._bindings(expression) if hops), None)

    def _bindings(self, expression: ast.expr) -> Iterator[tuple["_Source", ast.expr]]:
        """Yield what a name is bound to, latest first, with the module that binds it."""
        module, _, name = self.path_of(expression).rpartition(".")
        if not (file := _source_of(module)):
            return
        home = _source(module, file)
        for node in reversed(home.statements):
            match node:
                case ast.Assign([ast.Name(target)], value) | ast.AnnAssign(ast.Name(target), _, ast.expr() as value) if target == name:
                    yield home, value
        if name in home.imports:
            yield home, ast.Name(name)

    def _wraps_task(self, name: str) -> bool:
        nodes: list[ast.AST] = []
        for node in self.statements:
            is_assigned = isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == name
            if is_assigned or (isinstance(node, ast.FunctionDef) and node.name == name):
                nodes += ast.walk(node)
        local = {it.arg for it in nodes if isinstance(it, ast.arg)}
        local |= {it.id for it in nodes if isinstance(it, ast.Name) and isinstance(it.ctx, ast.Store)}
        uses = (it for it in nodes if isinstance(it, (ast.Name, ast.Attribute)) and ast.unparse(it) not in local)
        return any(_DECORATOR.fullmatch(self.path_of(it)) for it in uses)


# Many functions share a few decorators.
_source = lru_cache(maxsize=8)(_Source)


def _top_level(block: ast.AST) -> Iterator[ast.AST]:
    for node in ast.iter_child_nodes(block):
        yield node
        if isinstance(node, (ast.If, ast.Try, ast.ExceptHandler, ast.With)):
            yield from _top_level(node)
