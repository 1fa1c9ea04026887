"""Locates and reads the source of modules, without running them."""

import ast
import os
import re
import sys
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from importlib.util import resolve_name
from pathlib import Path
from types import ModuleType
from typing import Any

_NOT_AT_STARTUP = re.compile(r"tests?|test_.*|.*_tests?|conftest|migrations|__main__")
_HARMLESS_CALLS = frozenset({"warnings.warn", "logging.getLogger"})


def files_of(module: str, packages: Iterable[tuple[str, Path]] = ()) -> Iterator[Path]:
    """Yield the files that may be a module's source: in these packages, in its own if that is imported, or on the path."""
    parts = module.split(".")
    if not all(map(str.isidentifier, parts)) or "__init__" in parts:
        return
    packages = [*packages, *((parts[0], Path(it)) for it in members_of(sys.modules.get(parts[0])).get("__path__", ()))]
    stems = [path.joinpath(*parts[name.count(".") + 1 :]) for name, path in packages if is_within(module, name)]
    for stem in [*stems, *(Path(root, *parts) for root in sys.path)]:
        yield from filter(os.path.isfile, (stem / "__init__.py", stem.with_suffix(".py")))


def modules_in(package: str, directory: Path, enters: Callable[[Path], bool] = lambda _: True) -> Iterator[tuple[str, Path]]:
    """Yield the modules of a package and its subpackages, except for tests and migrations."""
    for path in sorted(directory.glob("*")):
        name = path.name.removesuffix(".py")
        if not name.isidentifier() or _NOT_AT_STARTUP.fullmatch(name):
            continue
        module = f"{package}.{name}".lstrip(".")
        if path.suffix == ".py":
            yield package if name == "__init__" else module, path
        elif os.path.isfile(path / "__init__.py") and enters(path):
            yield from modules_in(module, path, enters)


def members_of(module: object) -> dict[str, Any]:
    """Like ``vars``, which would make a lazy module load."""
    return object.__getattribute__(module, "__dict__") if issubclass(type(module), ModuleType) else {}


def is_within(module: str, package: str) -> bool:
    return f"{module}.".startswith(f"{package}.")


def is_installed(path: Path) -> bool:
    return not {"site-packages", "dist-packages"}.isdisjoint(path.parts)


def root_of(module: str, path: Path) -> Path:
    """Return the directory that holds a module's top-level package."""
    return path.absolute().parents[module.count(".") + (path.stem == "__init__")]


class Source:
    """A module's top level."""

    def __init__(self, module: str, path: Path) -> None:
        self.module = module
        self.package = module if path.stem == "__init__" else module.rpartition(".")[0]
        self.tree = ast.parse(path.read_bytes(), path)
        self.statements = list(_top_level(self.tree))
        self.imports: dict[str, str] = {}
        for node in self.statements:
            # The first binding wins over a fallback after `except ImportError`.
            self.imports = self.imported_by(node) | self.imports

    def imported_by(self, node: ast.AST) -> dict[str, str]:
        """Return the dotted path of each name that a statement imports."""
        if isinstance(node, ast.ImportFrom):
            origin = resolve_name("." * node.level + (node.module or ""), self.package)
            return {it.asname or it.name: f"{origin}.{it.name}" for it in node.names}
        return {it.asname or it.name: it.name for it in node.names} if isinstance(node, ast.Import) else {}

    def names(self) -> set[str]:
        """Return the names that the module binds, except through star imports."""
        return {name for node in self.statements for name in _bindings(self, node)} - {"*"}

    def exported(self, names: set[str]) -> set[str]:
        """Return those of the module's names that a star import binds, or none if only running the module would tell."""
        uses = [it for it in ast.walk(self.tree) if isinstance(it, ast.Name) and it.id == "__all__"]
        for node in self.statements:
            match node:
                case ast.Assign([target], ast.List(listed) | ast.Tuple(listed)) if uses == [target]:
                    return names.intersection(it.value for it in listed if isinstance(it, ast.Constant))
        return set() if uses else {name for name in names if not name.startswith("_")}

    def path_of(self, expression: ast.expr) -> str:
        while isinstance(expression, ast.Call):
            expression = expression.func
        first, dot, rest = ast.unparse(expression).partition(".")
        return self.imports.get(first, first if dot else f"{self.module}.{first}") + dot + rest


class Exports:
    """The names that a module passes on from elsewhere."""

    def __init__(self, module: str, path: Path) -> None:
        source = Source(module, path)
        self.origins: dict[str, list[str]] = {}
        """The dotted paths that each name may be bound to. ``*`` stands for every other name."""
        self.tasks: set[str] = set()
        """The functions that ``awa.task`` decorates."""
        self.mentioned: set[str] = set()
        """The modules that ``__getattr__`` may forward to."""
        self.renamed: dict[str, set[str]] = defaultdict(set)
        """The new names that ``__getattr__`` may look up for an old name."""
        executed = (node for node in source.tree.body if not isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)))
        calls = (source.path_of(it) for node in executed for it in ast.walk(node) if isinstance(it, ast.Call))
        self.runs_code = not _HARMLESS_CALLS.issuperset(calls)
        """Whether importing the module does more than define names."""
        for node in source.statements:
            for name, origin in _bindings(source, node).items():
                if name != "*" and node in source.tree.body:
                    self.origins[name] = []
                self.origins.setdefault(name, [])
                # A star import may replace any earlier name.
                for bound in self.origins if name == "*" else [name]:
                    self.origins[bound].append(origin)
                if "awa.task" in map(source.path_of, getattr(node, "decorator_list", ())):
                    self.tasks.add(name)
                if node in source.tree.body:
                    # Later statements see this binding.
                    source.imports[name] = origin or f"{module}.{name}"
        if "__getattr__" in self.origins:
            self.mentioned.add(module)
            for node in ast.walk(source.tree):
                self._note(source, node)

    def origins_of(self, name: str) -> list[str]:
        return [path.replace("*", name) for path in self.origins.get(name, self.origins.get("*", ())) if path]

    def forwards_of(self, name: str) -> list[str]:
        """Return the dotted paths that ``__getattr__`` may look up for a name."""
        return sorted(f"{module}.{new}" for module in self.mentioned for new in {name, *self.renamed.get(name, ())})

    def _note(self, source: Source, node: ast.AST) -> None:
        paths = list(source.imported_by(node).values())
        branches: Iterable[tuple[ast.AST | None, ast.AST]] = ()
        match node:
            case ast.Constant(str(text)) if re.fullmatch(r"[\w.:]+", text):
                name = text.replace(":", ".").lstrip(".")
                paths = [name, f"{source.package}.{name}", f"{source.package.rpartition('.')[0]}.{name}"]
            case ast.Dict(keys, values):
                branches = zip(keys, values, strict=True)
            case ast.If() | ast.match_case():
                test = node.test if isinstance(node, ast.If) else node.pattern
                branches = [(test, statement) for statement in node.body]
            case ast.FunctionDef("__getattr__"):
                # `if name != "old": raise AttributeError`
                branches = [(it.test, node) for it in node.body if isinstance(it, ast.If) and isinstance(it.body[0], ast.Raise)]
        self.mentioned.update(paths, (path.rpartition(".")[0] for path in paths))
        for condition, outcome in branches:
            for old in ast.walk(condition) if condition else ():
                if isinstance(old, ast.Constant) and isinstance(old.value, str):
                    self.renamed[old.value].update(re.findall(r"\w+", ast.unparse(outcome)))


def _bindings(source: Source, node: ast.AST) -> dict[str, str]:
    """Return the names that a statement binds, each with the dotted path of its value. That is empty for a new value."""
    match node:
        case ast.FunctionDef(name) | ast.AsyncFunctionDef(name) | ast.ClassDef(name):
            return {name: ""}
        case ast.Assign([ast.Subscript(table, ast.Name("__name__"))], value) if source.path_of(table) == "sys.modules":
            return {"*": f"{_origin(source, value)}.*"}
        case ast.Assign(targets, value):
            return dict.fromkeys(map(ast.unparse, targets), _origin(source, value))
        case ast.AnnAssign(ast.Name(name), _, ast.expr() as value):
            return {name: _origin(source, value)}
    return source.imported_by(node)


def _origin(source: Source, value: ast.expr) -> str:
    match value:
        case ast.Name() | ast.Attribute():
            return source.path_of(value)
        case ast.Call(ast.Attribute(task, "using")):
            return _origin(source, task)
        case ast.Call(_, [ast.Constant(str(path)), *_]) if source.path_of(value).endswith((".import_module", ".import_string")):
            return resolve_name(path, source.package)
    return ""


def _top_level(block: ast.AST) -> Iterator[ast.AST]:
    for node in ast.iter_child_nodes(block):
        yield node
        if isinstance(node, (ast.If, ast.Try, ast.ExceptHandler, ast.With)):
            yield from _top_level(node)
