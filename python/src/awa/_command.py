"""Finds the ``awa`` command."""

import os
import shutil
import sysconfig


def command() -> str:
    """Return its path, preferring the one that was installed beside this interpreter."""
    schemes = [sysconfig.get_default_scheme(), sysconfig.get_preferred_scheme("user")]
    directories = [sysconfig.get_path("scripts", scheme) for scheme in schemes]
    found = shutil.which("awa", path=os.pathsep.join([directories[0], *os.get_exec_path(), directories[1]]))
    if found is None:
        raise SystemExit("the `awa` command is not installed: install its wheel, or run `pip install ./cli` in a clone")
    return found
