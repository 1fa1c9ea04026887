"""Runs the ``awa`` command on behalf of another management command."""

import os
import subprocess
from collections.abc import Collection

from django.core.management import CommandError
from django.db import connections

from .._command import command
from ._connection import Login
from ._settings import BackendSettings


def run_command(backend: BackendSettings, verb: str, *arguments: str, accepted: Collection[int] = (0,)) -> str:
    """Return its output. It prints its own warnings and errors."""
    # The URL is not an argument, because other users can read those.
    env = {**os.environ, "DATABASE_URL": Login(connections[backend.database]).url(migrates=verb == "migrate")}
    env.pop("AWA_INSTALLATIONS", None)
    line = [command(), "--quiet", f"--schema={backend.schema}", verb, *arguments]
    ended = subprocess.run(line, env=env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, check=False)
    if ended.returncode not in accepted:
        raise CommandError(f"`awa {verb}` exited with {ended.returncode}")
    return ended.stdout
