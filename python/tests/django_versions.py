"""Installs pinned releases of Django and django-tasks on first use, and runs a small project with them."""

import atexit
import os
import shutil
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BACKPORTS = ["0.9.0", "0.10.0", "0.11.0", "0.12.0"]
UNSUPPORTED_BACKPORT = "0.8.1"
DJANGOS = ["6.0.11", "6.1.4"]
# Django 6 may run on another interpreter, which lacks the tests' own packages.
DEPENDENCIES = ["asgiref==3.14.0", "psycopg==3.3.10", "psycopg-binary==3.3.10", "sqlparse==0.6.1", "typing-extensions==4.16.0"]
PRELUDE = """
import json, subprocess, sys, unittest
import django
django.setup()
import awa, awa.testing
from django.db import connection, transaction
from shop.tasks import *

raises = unittest.TestCase().assertRaisesRegex

def work(*results, options=()):
    subprocess.run([sys.executable, "-m", "awa", "work", "--drain", *options], stdout=sys.stderr, check=True)
    for result in results:
        result.refresh()

def job_of(result):
    return int(result.id.partition("-")[0])
"""


@cache
def python_for_django_6() -> str:
    pyenv = Path(os.environ.get("PYENV_ROOT", Path.home() / ".pyenv"))
    conda = ROOT / "target/django-versions/python"
    directories = [conda / "bin", *sorted(pyenv.glob("versions/*/bin")), *map(Path, os.get_exec_path())]
    for python in [sys.executable, *(path for it in directories for path in it.glob("python3.1[2-9]"))]:
        if subprocess.call([python, "-c", "import sys; sys.exit(sys.version_info < (3, 12))"]) == 0:
            return str(python)
    if not shutil.which("micromamba"):
        raise RuntimeError("the tests of Django 6 need micromamba, or Python 3.12 or newer on PATH or in pyenv")
    create = ["create", "--yes", "--quiet", "--prefix", conda, "--override-channels", "--channel", "conda-forge", "python=3.12"]
    subprocess.run(["micromamba", *create], check=True)
    return str(conda / "bin/python3.12")


@cache
def awa_for(python: str) -> str:
    """Return an import path with a compiled copy of Awa, without the packages that are installed beside it."""
    import awa

    directory = tempfile.mkdtemp()
    atexit.register(shutil.rmtree, directory)
    shutil.copytree(Path(awa.__file__).parent, f"{directory}/awa")
    subprocess.run([python, "-m", "compileall", "-q", directory], check=True)
    return directory


def installed(python: str, *pins: str) -> str:
    target = ROOT / "target/django-versions" / "+".join([Path(python).resolve().name, *pins])
    if not target.exists():
        target.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=target.parent) as staging:
            install = ["install", "--quiet", "--no-deps", "--target", f"{staging}/lib", *pins]
            subprocess.run([sys.executable, "-m", "pip", "--python", python, *install], check=True)
            os.rename(f"{staging}/lib", target)
    return str(target)


def environment(django: str | None = None, backport: str | None = None) -> tuple[str, list[str]]:
    """Return the interpreter and the import paths for these releases. The default is the tests' own environment."""
    python = python_for_django_6() if django else sys.executable
    paths = [installed(python, f"django=={django}"), installed(python, *DEPENDENCIES)] if django else []
    if backport:
        paths.append(installed(sys.executable, f"django-tasks=={backport}", "django-stubs-ext==5.2.9"))
    return python, paths


@dataclass(frozen=True)
class Shop:
    """A project with one app. `QUEUE` in its source stands for the test's queue."""

    directory: Path
    queue: str

    def write(self, tasks: str, settings: str = "") -> "Shop":
        from drivers import DJANGO_DATABASE

        (self.directory / "shop").mkdir(exist_ok=True)
        (self.directory / "shop/__init__.py").touch()
        (self.directory / "shop/tasks.py").write_text(tasks.replace("QUEUE", self.queue))
        backend = {"BACKEND": "awa.django.Backend", "QUEUES": [self.queue]}
        given = {"SECRET_KEY": "test", "INSTALLED_APPS": ["shop"], "DATABASES": {"default": DJANGO_DATABASE}, "TASKS": {"default": backend}}
        (self.directory / "settings.py").write_text("".join(f"{name} = {value!r}\n" for name, value in given.items()) + settings)
        return self

    def python(self, *arguments: str, **releases: str | None) -> "subprocess.CompletedProcess[str]":
        python, paths = environment(**releases)
        path = os.pathsep.join([*paths, awa_for(python)])
        env = {**os.environ, "DJANGO_SETTINGS_MODULE": "settings", "PYTHONPATH": path}
        return subprocess.run([python, *arguments], cwd=self.directory, env=env, capture_output=True, text=True, timeout=300, check=False)

    def run(self, script: str, **releases: str | None) -> "subprocess.CompletedProcess[str]":
        (self.directory / "script.py").write_text(PRELUDE + script.replace("QUEUE", self.queue))
        ended = self.python("script.py", **releases)
        assert ended.returncode == 0, ended.stderr
        return ended


if __name__ == "__main__":
    for version in DJANGOS:
        environment(django=version)
    for version in [UNSUPPORTED_BACKPORT, *BACKPORTS]:
        environment(backport=version)
