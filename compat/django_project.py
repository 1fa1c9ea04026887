"""Upgrades the Django project of the release's README to today's package, without changing the project."""

import json
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from .build import Tree, run
from .manual import blocks
from .python_api import finding_command, importing
from .server import Database

SETTINGS = """
SECRET_KEY = "compat"
INSTALLED_APPS = ["django_tasks"]
DATABASES = {{"default": dict(
    ENGINE="django.db.backends.postgresql", HOST={0.host!r}, PORT={0.port!r}, USER={0.user!r}, NAME={0.name!r}
)}}
"""
PRELUDE = """
import json, sys, django
django.setup()
from shop.tasks import send_receipt
"""
ENQUEUE = """
order = int(sys.argv[1])
print(send_receipt.enqueue(order).id, send_receipt.enqueue(order_id=order + 1).id)
"""
READ = """
for result in map(send_receipt.get_result, sys.argv[1:]):
    outcome = result.return_value if result.status == "SUCCESSFUL" else result.status
    print(json.dumps([result.args, result.kwargs, result.attempts, outcome]))
"""


@dataclass(frozen=True)
class Project:
    directory: Path
    # The tree whose `awa` command is installed.
    command: Tree

    def python(self, package: Tree, *arguments: str) -> str:
        env = {**importing(package, with_django=True), **finding_command(self.command), "DJANGO_SETTINGS_MODULE": "settings"}
        return run(sys.executable, *arguments, env=env, cwd=self.directory)

    def write(self, release: Tree, database: Database) -> None:
        examples = blocks(release.root / "python/README.md", "python")
        start = next(index for index, source in enumerate(examples) if "awa.django.Backend" in source)
        files = {"settings.py": SETTINGS.format(database) + examples[start], "shop/__init__.py": ""}
        files["shop/tasks.py"] = examples[start + 1]
        files["shop/tests.py"] = examples[start + 2]
        (self.directory / "shop").mkdir()
        for name, source in files.items():
            (self.directory / name).write_text(source.replace("django.tasks", "django_tasks"))


def check(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    database = server.install(new.binary())
    with tempfile.TemporaryDirectory() as directory:
        project = Project(Path(directory), new)
        project.write(old, database)
        for package in (old, new):
            project.python(package, "-m", "django", "migrate")
            schedules = database.sql("select name from awa.schedules")
            if schedules != [{"name": "django:shop.tasks.send_digest"}]:
                yield f"`migrate` with the {package.name} package left these schedules: {schedules}"
        if "Found 1 test" not in project.python(new, "-m", "django", "test", "--no-input"):
            yield "the README's test did not run"
        for order, producer, worker in [(10, old, new), (20, new, old), (30, new, new)]:
            yield from run_tasks(project, order, producer, worker)


def run_tasks(project: Project, order: int, producer: Tree, worker: Tree) -> Iterator[str]:
    """Run a positional call and a keyword call, and read their results with the packages of both sides."""
    ids = project.python(producer, "-c", PRELUDE + ENQUEUE, str(order)).split()
    project.python(worker, "-m", "awa", "work", "--drain")
    expected = [
        [[order], {}, 1, f"sent the receipt for order {order}"],
        [[], {"order_id": order + 1}, 1, f"sent the receipt for order {order + 1}"],
    ]
    for reader in dict.fromkeys([producer, worker]):
        results = [json.loads(line) for line in project.python(reader, "-c", PRELUDE + READ, *ids).splitlines()]
        if results != expected:
            yield f"enqueued by {producer.name}, run by {worker.name} and read by {reader.name}: {results}"
