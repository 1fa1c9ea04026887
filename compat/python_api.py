"""Compares the Python package's names and signatures, and runs the release's Python programs with both packages."""

import dataclasses
import importlib
import inspect
import json
import os
import re
import shlex
import sys
import tempfile
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

from .build import Tree, run
from .compare import Parameter, signature_changes
from .manual import blocks
from .once import once
from .server import Database

README_OUTPUT = r"job \d+ is new\n4 jobs available\npending\ndigest pending None\n"
# These examples need more than psycopg.
OTHER_LIBRARIES = re.compile(r"^(import sentry_sdk|from django|INSTALLED_APPS)", re.MULTILINE)


def describe(name: str, value: Any) -> Iterator[tuple[str, list[Parameter]]]:
    """Yield a public name with its parameters, and the same for a class's bases and members."""
    if inspect.isclass(value):
        yield from ((f"{name} as a subclass of {base.__name__}", []) for base in value.__mro__)
        if issubclass(value, BaseException):
            return
        if dataclasses.is_dataclass(value):
            yield from ((f"{name}.{field.name}", []) for field in dataclasses.fields(value))
        for member in dir(value):
            if not member.startswith("_"):
                yield from describe(f"{name}.{member}", getattr(value, member))
    parameters = inspect.signature(value).parameters.values() if callable(value) else []
    yield name, [parameter(p) for p in parameters]


def parameter(of: inspect.Parameter) -> Parameter:
    is_required = of.default is of.empty and of.kind not in (of.VAR_POSITIONAL, of.VAR_KEYWORD)
    return Parameter(of.name, "", None if is_required else repr(of.default), of.kind not in (of.KEYWORD_ONLY, of.VAR_KEYWORD))


def importing(tree: Tree, *, with_django: bool = False) -> dict[str, str]:
    django = [os.environ["AWA_COMPAT_DJANGO"]] if with_django else []
    return {"PYTHONPATH": os.pathsep.join([str(tree.root / "python/src"), *django, *sys.path])}


def finding_command(tree: Tree) -> dict[str, str]:
    return {"PATH": os.pathsep.join([str(tree.binary().parent), *os.get_exec_path()])}


@once
def signatures(tree: Tree) -> dict[str, list[Parameter]]:
    described = json.loads(run(sys.executable, "-m", __name__, env=importing(tree, with_django=True)))
    return {name: [Parameter(*fields) for fields in parameters] for name, parameters in described.items()}


def check(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    yield from signature_changes(signatures(old), signatures(new))
    for package in (new, old):
        yield from (f"with the {package.name} package: {problem}" for problem in run_programs(old, new, server, package))


def run_programs(old: Tree, new: Tree, server: Database, package: Tree) -> Iterator[str]:
    def installation() -> tuple[Database, dict[str, str]]:
        database = server.install(new.binary())
        database.awa(new.binary(), "declare-queue", "mail")
        return database, {**database.env, **importing(package)}

    _, env = installation()
    sources = [source for source in blocks(old.root / "python/README.md", "python") if not OTHER_LIBRARIES.search(source)]
    printed = [run(sys.executable, "-c", source, env=env) for source in sources]
    if not re.fullmatch(README_OUTPUT, "".join(printed)):
        yield f"the README's programs printed {printed}"

    yield from run_tasks(sources[0], new, *installation())

    examples = old.root / "examples/python"
    for worker, *flags in (["one_job.py"], ["worker.py", "--reuse"]):
        yield from run_example(examples / worker, flags, new, *installation())


def run_example(worker: Path, flags: list[str], new: Tree, database: Database, env: dict[str, str]) -> Iterator[str]:
    for order in (["17", "ada@example.org"], ["17", "ada@example.org"], ["18", "eve"]):
        run(sys.executable, worker.with_name("order.py"), *order, env=env)
    command = shlex.join([sys.executable, str(worker)])
    run(new.binary(), "work", "mail", "--drain", "--exec", command, *flags, env=env)
    ended = database.sql("select args ->> 'to' as to, state::text from awa.terminal_jobs order by 1")
    if ended != [{"to": "ada@example.org", "state": "completed"}, {"to": "eve", "state": "failed"}]:
        yield f"order.py and {worker.name} left these jobs: {ended}"


def run_tasks(source: str, new: Tree, database: Database, env: dict[str, str]) -> Iterator[str]:
    """Enqueue the README's task, and run it with `python -m awa work`."""
    env = {**env, **finding_command(new)}
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "tasks.py").write_text(source)
        run(sys.executable, "tasks.py", env=env, cwd=directory)
        run(sys.executable, "-m", "awa", "work", "tasks", "--drain", env=env, cwd=directory)
    ended = database.sql("select kind, args, state::text from awa.terminal_jobs")
    if ended != [{"kind": "tasks.send_mail", "args": {"to": "ada@example.org"}, "state": "completed"}]:
        yield f"the README's task left these jobs: {ended}"


def public_names() -> Iterator[tuple[str, list[Parameter]]]:
    from django.conf import settings

    settings.configure()
    for module in map(importlib.import_module, ["awa", "awa.django", "awa.testing"]):
        # `awa.signal` is public, but not in `__all__`.
        for name in filter(partial(hasattr, module), {*module.__all__, "signal"}):
            yield from describe(f"{module.__name__}.{name}", getattr(module, name))


if __name__ == "__main__":
    print(json.dumps(dict(public_names())))
