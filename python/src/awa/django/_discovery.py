"""Finds a project's tasks by reading its source.

Anyone who can enqueue chooses a job's kind, and importing a module runs it. So a module is imported only if its
source defines a task of that name, or if it is an app's ``tasks`` module.
"""

import ast
import logging
import os
import re
import sys
from collections.abc import Collection, Iterator
from functools import lru_cache
from pathlib import Path
from typing import Any

from django.apps import apps
from django.conf import settings
from django.utils.module_loading import module_has_submodule

from .._execution import LOGGER
from .._lookup import Project
from .._source import Source, files_of, is_installed, is_within, modules_in, root_of
from .._tasks import REGISTRY
from ._settings import backends

_DECORATOR = re.compile(r"django[._]tasks(\.base)?\.task|awa\.task")
_HOOKS = frozenset({"awa.lifespan", "awa.around_attempt", "awa.on_enqueue"})
# The keywords with which those decorators take a queue, and a backend.
_QUEUE = ("queue_name", "queue")
_BACKEND = ("backend",)
# Spares most files from being parsed at startup.
_MAY_HAVE_TASKS = re.compile(rb"@[\w.]*task|django[._]tasks|import tasks|(from|import) awa\b")
_DEFERRED = "cannot import %s, so this worker defers its tasks and runs none of its hooks: %r"


def import_tasks(*, scans: bool = True, queues: Collection[str] | None = None) -> None:
    """Import each app's ``tasks`` module and, with ``scans``, the modules with tasks or hooks in the project's packages.

    A worker passes the ``queues`` that it was given, if any. It does not need the modules of other queues, whose
    libraries its host may lack.
    """
    unusable = _import_apps_tasks()
    packages = _packages() if scans else {}
    # An app inside another package may have a shorter name, and must not be imported under both.
    skipped = {directory.resolve() for directory in packages.values()}
    broken: list[tuple[str, Path, BaseException]] = []
    for package, directory in packages.items():
        for module, path in _modules(package, directory, skipped):
            try:
                is_tried = module in sys.modules or any(is_within(module, it) for it in unusable)
                if not is_tried and _has_tasks_or_hooks(module, path):
                    PROJECT.import_module(module)
                elif not is_tried:
                    _import_if_starred(module, path)
            except KeyboardInterrupt:
                raise
            except BaseException as error:  # noqa: BLE001
                # A broken deploy must claim no jobs, but a library may have an optional part.
                if is_installed(path) or is_tolerated(module, error):
                    unusable[module] = error
                else:
                    broken.append((module, path, error))
    for module, failure in unusable.items():
        _warn("skipped the library module %s, which cannot be imported: %r", module, failure)
    # Without `--queue`, the imported tasks decide which queues are served, and an unknown queue may be one of them.
    served: Collection[object] | None = None if queues is None else queues or [*default_queues(scans=scans), None]
    for module, path, failure in broken:
        if served is None or _is_needed(module, path, served):
            raise failure
        _warn(_DEFERRED, module, failure)


def _import_if_starred(module: str, path: Path) -> None:
    """Import a module whose decorators come from star imports. It may have no tasks, so its error must not stop the project."""
    try:
        if _has_tasks_or_hooks(module, path, follows_stars=True):
            PROJECT.import_module(module)
    except (Exception, SystemExit) as error:  # noqa: BLE001
        _warn(_DEFERRED, module, error)


def _import_apps_tasks() -> dict[str, BaseException]:
    """Return the errors of libraries, whose ``tasks`` modules may be written for a queue that is not installed."""
    errors = {}
    for app in apps.get_app_configs():
        module = f"{app.name}.tasks"
        try:
            if module_has_submodule(app.module, "tasks"):
                PROJECT.import_module(module)
        except BaseException as error:
            if not is_tolerated(module, error):
                raise
            errors[module] = error
    return errors


def is_tolerated(module: str, error: BaseException) -> bool:
    """Whether the module that failed to import is a library's. The project may be installed too, with its settings."""
    own = os.environ.get("DJANGO_SETTINGS_MODULE", "")
    if isinstance(error, KeyboardInterrupt) or is_within(module, own.partition(".")[0]):
        return False
    if distribution := _distribution_of(module):
        return distribution != _distribution_of(own)
    app = apps.get_containing_app_config(module)
    return is_installed(Path(app.path if app else _source_of(module) or ""))


def _distribution_of(module: str) -> Path | None:
    """Return the list of installed files that includes a module."""
    if not (path := _source_of(module)):
        return None
    root = root_of(module, path)
    entry = f"\n{path.absolute().relative_to(root).as_posix()},".encode()
    return next((record for record in root.glob("*.dist-info/RECORD") if entry in b"\n" + record.read_bytes()), None)


def _warn(message: str, module: str, error: BaseException) -> None:
    # The worker's first process has reported it already.
    level = logging.DEBUG if "AWA_WORKER_STARTED" in os.environ else logging.WARNING
    logging.getLogger(LOGGER).log(level, message, module, error)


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
    return [
        "" if source.option_of(decorator, _BACKEND) in others else source.option_of(decorator, _QUEUE)
        for decorator in _tasks_in(module, path).values()
    ]


class _DjangoProject(Project):
    def source_of(self, module: str) -> Path | None:
        return _source_of(module)

    def kind_of(self, member: Any) -> str | None:
        return member.module_path if _is_task_class(type(member)) else super().kind_of(member)

    def load(self, path: str) -> None:
        module, _, name = path.rpartition(".")
        if module not in sys.modules:
            for app in apps.get_app_configs():
                if is_within(module, f"{app.name}.tasks") and module_has_submodule(app.module, "tasks"):
                    self.import_module(f"{app.name}.tasks")
        if module not in sys.modules and not _defines_task(module, name):
            return
        for member in list(self.members_of(module).values()):
            # A task that was defined for another backend, and enqueued with `using(backend=...)`.
            if path not in REGISTRY and self.kind_of(member) == path and backends():
                from ._handlers import register

                register(member, ())


PROJECT = _DjangoProject()
import_task = PROJECT.find


def _is_task_class(kind: type) -> bool:
    # A project that only uses `awa.task` may not have the tasks framework.
    bases = (sys.modules.get("django.tasks.base"), sys.modules.get("django_tasks.base"))
    return any(base and issubclass(kind, getattr(base, "Task", ())) for base in bases)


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
    return modules_in(package, directory, lambda path: path.resolve() not in skipped and not _is_upload(path))


def _source_of(module: str) -> Path | None:
    """Return a module's file, without importing anything."""
    return next((file for file in files_of(module, _packages().items()) if not _is_upload(file)), None)


def _defines_task(module: str, name: str) -> bool:
    file = _source_of(module)
    return file is not None and any(name in _tasks_in(module, file, follows_stars) for follows_stars in (False, True))


def _has_tasks_or_hooks(module: str, path: Path, follows_stars: bool = False) -> bool:
    text = path.read_bytes()
    # Every task process reads every file, and a substring search is much faster than the pattern.
    if not (b"task" in text or b"awa" in text) or not _MAY_HAVE_TASKS.search(text):
        return False
    source = _source(module, path, follows_stars)
    has_hooks = not _HOOKS.isdisjoint(map(source.path_of, source.decorators))
    return has_hooks or bool(_tasks_in(module, path, follows_stars))


def _tasks_in(module: str, path: Path, follows_stars: bool = False) -> dict[str, ast.expr]:
    """Return the names of the functions that a module makes tasks of, each with its decorator."""
    source = _source(module, path, follows_stars)
    tasks: dict[str, ast.expr] = {}
    for node in source.statements:
        if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
            for decorator in filter(source.makes_tasks, node.decorator_list):
                tasks[node.name] = decorator
        elif isinstance(node, ast.Assign) and isinstance(node.value, ast.Call) and source.makes_tasks(node.value):
            tasks |= dict.fromkeys(map(ast.unparse, node.value.args), node.value)
    return tasks


def _starred(source: Source, known: dict[str, dict[str, str]]) -> dict[str, str]:
    """Return the dotted path of each name that a module gets only from a star import. ``known`` has the modules that were read."""
    paths: dict[str, str] = {}
    for origin in (source.imported_by(node).get("*", "").removesuffix(".*") for node in source.statements):
        if origin and origin not in known and (file := _source_of(origin)):
            # Ends a cycle.
            known[origin] = {}
            home = Source(origin, file)
            bound = {name: f"{origin}.{name}" for name in home.names()}
            # The frameworks' decorators are known by their public paths.
            if origin.partition(".")[0] not in ("awa", "django", "django_tasks"):
                bound |= _starred(home, known) | home.imports
            known[origin] = {name: bound[name] for name in home.exported(set(bound))}
        paths |= known.get(origin, {})
    own = source.names() if paths else set()
    return {name: path for name, path in paths.items() if name not in own}


class _Source(Source):
    """A module's decorators."""

    def __init__(self, module: str, path: Path, follows_stars: bool = False) -> None:
        super().__init__(module, path)
        self._follows_stars = follows_stars
        if follows_stars:
            self.imports |= _starred(self, {module: {}})
        self.decorators: list[ast.expr] = [it for node in self.statements for it in getattr(node, "decorator_list", ())]

    def makes_tasks(self, decorator: ast.expr, hops: int = 4) -> bool:
        """Whether this is ``task``, or an alias or wrapper of it."""
        path = self.path_of(decorator)
        if _DECORATOR.fullmatch(path):
            return True
        module, _, name = path.rpartition(".")
        if not hops or not (file := _source_of(module)):
            return False
        home = _source(module, file, self._follows_stars)
        return home.makes_tasks(ast.Name(name), hops - 1) if name in home.imports else home._wraps_task(name)

    def option_of(self, decorator: ast.expr, option: tuple[str, ...], hops: int = 4) -> object:
        """Return the queue or backend of a decorator's tasks, or ``None`` if only running the module would tell."""
        while isinstance(decorator, ast.Call):
            keywords = {it.arg: it.value for it in decorator.keywords}
            if keyword := next((it for it in option if it in keywords), None):
                return self._value_of(keywords[keyword])
            # `**options`
            if None in keywords:
                return None
            decorator = decorator.func
        if _DECORATOR.fullmatch(path := self.path_of(decorator)):
            return None if path == "awa.task" and option == _BACKEND else "default"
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
