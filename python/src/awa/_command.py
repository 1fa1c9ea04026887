"""Finds and starts the ``awa`` command."""

import os
import shutil
import sysconfig
from typing import NoReturn


def command() -> str:
    """Return its path, preferring the one that was installed beside this interpreter."""
    schemes = [sysconfig.get_default_scheme(), sysconfig.get_preferred_scheme("user")]
    directories = [sysconfig.get_path("scripts", scheme) for scheme in schemes]
    found = shutil.which("awa", path=os.pathsep.join([directories[0], *os.get_exec_path(), directories[1]]))
    if found is None:
        raise SystemExit("the `awa` command is not installed: install its wheel, or run `pip install ./cli` in a clone")
    return found


def become_command(arguments: list[str], variables: dict[str, str]) -> NoReturn:
    """Replace this process, so that the command receives its signals and decides its exit code."""
    path = command()
    os.execve(path, [path, *arguments], {**os.environ, **variables})
