"""Finds the directory that the worker was started in, which ``manage.py`` may have left."""

import os
import subprocess
import sys
from pathlib import Path

from django.core.management import CommandError

_EXPECTED = "AWA_DJANGO_EXPECTED_DIRECTORY"


def initial_directory(program: list[str]) -> str:
    main, current = sys.modules["__main__"], os.getcwd()
    path: str = getattr(main, "__file__", "")
    # Python prefixes a script's relative path with the working directory, and doesn't normalize it.
    if word := next((word for word in program[1:] if path.endswith(f"/{word}")), None):
        return path.removesuffix(word)
    if not os.path.isfile(path) or b"chdir" not in Path(path).read_bytes():
        return current
    # PWD can be stale unless a shell started the worker, so each candidate needs a trial.
    shell = os.path.realpath(os.environ.get("PWD", current))
    if main.__spec__ is None:
        candidates = [shell, current, os.path.dirname(path)]
    else:
        # `-m` puts the initial directory on the import path.
        root = str(Path(path).parents[main.__spec__.name.count(".")])
        candidates = [*(it for it in (shell, root) if it in sys.path), current]
    for directory in dict.fromkeys(candidates):
        if os.access(directory, os.X_OK) and _leads_here(program, directory):
            return directory
    raise CommandError(
        f"cannot start task processes, because {path} changes directory and the initial one is unknown: "
        "start it by a relative path, or set PWD to the directory that it starts in"
    )


def _leads_here(program: list[str], directory: str) -> bool:
    env = {**os.environ, _EXPECTED: os.getcwd()}
    return subprocess.run(program, cwd=directory, env=env, stdin=subprocess.DEVNULL, capture_output=True, check=False).returncode == 0


def exit_if_trial() -> None:
    if expected := os.environ.get(_EXPECTED):
        # A normal exit would wait for the application's threads.
        os._exit(os.getcwd() != expected)
