"""Chooses the installation that ``manage.py awa`` acts on. Options override the settings, but variables don't."""

import os
import shlex
from collections.abc import Callable

from django.core.management import CommandError
from django.db import connections

from ..._arguments import has_option, split_at_verb
from .._connection import Login
from .._settings import BackendSettings, backends

SERVICES = ("work", "serve")
_LONG_RUNNING = (*SERVICES, "drain", "hold-pruning")
_OFFLINE = ("", "help", "version", "completions")
_WITHOUT_SCHEMA = ("migrate", "demo", "grants", "explain")
_PASSWORD_ADVICE = (
    "Add an entry to DATABASES that has a permanent password, or a `passfile` option whose file you keep up to date, "
    "and pass --database with its alias."
)


def variables(arguments: list[str], database: str | None, warn: Callable[[str], None]) -> dict[str, str]:
    """Return the environment variables that lead the command to the project's database and schema."""
    verb = split_at_verb(arguments)[1]
    if verb in _OFFLINE or has_option(arguments, "-h", "--help"):
        return {}
    chosen = {}
    candidates = [backend for backend in backends() if backend.database == database] or backends()
    if candidates and not has_option(arguments, "--schema"):
        chosen["AWA_SCHEMA"] = candidates[0].schema
    if has_option(arguments, "--database-url", "--installations", "--on"):
        if database is not None:
            raise CommandError("--database cannot be combined with --database-url, --installations or --on", returncode=2)
    else:
        backend = candidates[0] if candidates else BackendSettings()
        alias = backend.database if database is None else database
        chosen["DATABASE_URL"] = _url(alias, verb, warn)
        chosen["AWA_INSTALLATIONS"] = ""
        schema = None if has_option(arguments, "--schema") else (os.environ | chosen).get("AWA_SCHEMA", backend.schema)
        if (alias, schema) == (backend.database, backend.schema) and verb not in _WITHOUT_SCHEMA:
            # `awa migrate` neither declares the queues nor stores the schedules.
            chosen["AWA_MIGRATE_COMMAND"] = "manage.py migrate" + ("" if alias == "default" else f" --database {shlex.quote(alias)}")
    # DATABASE_URL gets no warning, because it belongs to the project, which may use it for another database.
    for name, option in (("AWA_SCHEMA", "--schema"), ("AWA_INSTALLATIONS", "--installations")):
        if name in chosen and os.environ.get(name, "") not in ("", chosen[name]):
            warn(f"ignoring {name}, because Django's settings take precedence. To override them, pass {option}.")
    return chosen


def _url(alias: str, verb: str, warn: Callable[[str], None]) -> str:
    if alias not in connections:
        raise CommandError(f"DATABASES has no entry {alias!r}: use one of {', '.join(connections)}", returncode=2)
    login = Login(connections[alias])
    if verb in _LONG_RUNNING:
        expires = login.password_expires()
        if expires and verb in SERVICES:
            raise CommandError(
                f"the password of DATABASES[{alias!r}] is an expiring token. "
                f"`awa {verb}` cannot renew it, and would fail to reconnect. {_PASSWORD_ADVICE}"
            )
        if expires or login.password_is_computed():
            warn(f"`awa {verb}` reads the password of DATABASES[{alias!r}] only once, and cannot reconnect if it expires or changes.")
    return login.url(migrates=verb == "migrate")
