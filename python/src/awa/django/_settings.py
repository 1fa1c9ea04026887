"""Reads which database and queues Django's settings give to Awa."""

import logging
import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from importlib import import_module
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

from django.apps import apps
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.management import CommandError
from django.db import connections
from django.utils.module_loading import import_string

from .._execution import LOGGER

# Prefixes of libpq's parameters. Other options, such as `pool`, belong to Django or its driver.
SHARED_PARAMETERS = (
    *("host", "port", "dbname", "user", "pass", "service", "options", "target_", "connect_timeout"),
    *("ssl", "requiressl", "channel_binding"),
)
_OPTIONS = ("database", "schema", "max_attempts")


@dataclass(frozen=True)
class BackendSettings:
    """One entry of ``TASKS``."""

    alias: str = "default"
    queues: Sequence[str] = ()
    database: str = "default"
    schema: str = "awa"
    max_attempts: int = 25


def backend_settings(alias: str, entry: Mapping[str, Any]) -> BackendSettings:
    options = entry.get("OPTIONS", {})
    if unknown := options.keys() - _OPTIONS:
        raise ImproperlyConfigured(f"TASKS[{alias!r}] has the option {min(unknown)}: use {', '.join(_OPTIONS)}")
    return BackendSettings(alias, entry.get("QUEUES", ["default"]), **options)


def backends() -> list[BackendSettings]:
    """Return the entries of ``TASKS`` that use Awa."""
    entries = getattr(settings, "TASKS", {}).items()
    return [backend_settings(alias, entry) for alias, entry in entries if _is_awa(entry.get("BACKEND", ""))]


def backends_on(database: str) -> list[BackendSettings]:
    """Return the installations in a database. A project without a backend has the default installation."""
    vendor = connections[database].vendor
    configured = backends() or ([BackendSettings()] if vendor == "postgresql" else [])
    found = [backend for backend in configured if backend.database == database]
    if found:
        require_postgresql(connections[database])
    return found


def require_postgresql(connection: Any) -> None:
    if connection.vendor != "postgresql":
        raise CommandError(f"Awa needs PostgreSQL, but DATABASES[{connection.alias!r}] is {connection.vendor}")


def _is_awa(path: str) -> bool:
    # Other backends may import models, so a subclass is recognized only once Django is set up.
    classes = import_string(path).__mro__ if path and apps.ready else ()
    return "awa.django.Backend" in (path, *(f"{it.__module__}.{it.__name__}" for it in classes))


def url_of(database: Mapping[str, Any]) -> str:
    """Return the URL of an entry of ``DATABASES``, without loading its backend or assuming its role."""
    parts = {name.lower(): database[name] for name in ("HOST", "PORT", "USER", "PASSWORD") if database.get(name)}
    parts = {**database.get("OPTIONS", {}), **parts, "dbname": database.get("NAME")}
    return url_from({name: value for name, value in parts.items() if value}, SHARED_PARAMETERS)


def url_from(parameters: Mapping[str, Any], prefixes: tuple[str, ...], role: str | None = None) -> str:
    """Return a URL with the parameters whose names have these prefixes. Its sessions assume ``role``."""
    # The `awa` command would reject these requirements, which it cannot check.
    for name, value in parameters.items():
        if (name in ("require_auth", "requirepeer") and value) or (name, value) == ("gssencmode", "require"):
            logging.getLogger(LOGGER).warning("Awa's own connections ignore the database option %s=%s", name, value)
    given = {name: value for name, value in parameters.items() if name.startswith(prefixes) and value not in (None, "")}
    if role:
        options = given.get("options") or _default_options(given.get("service") or os.environ.get("PGSERVICE"))
        given["options"] = f"{options} -c role=" + re.sub(r"([\s\\])", r"\\\1", role)
    return f"postgresql://?{urlencode(given, quote_via=quote)}"


def _default_options(service: str | None) -> str:
    """Return the ``options`` that libpq takes from the service or the environment, and that a URL's would replace."""
    files = [
        os.environ.get("PGSERVICEFILE") or os.path.expanduser("~/.pg_service.conf"),
        os.path.join(os.environ.get("PGSYSCONFDIR", "/etc/postgresql-common"), "pg_service.conf"),
    ]
    text = "\n".join(Path(file).read_text(errors="replace") for file in files if service and os.path.isfile(file))
    section = next((it for it in re.split(r"(?m)^\s*\[", text) if it.startswith(f"{service}]")), "")
    found = re.search(r"(?m)^\s*options=(.*)", section)
    return found[1] if found else os.environ.get("PGOPTIONS", "")


def place_of(connection: str) -> str | None:
    """Name the database and server of a connection string, or return ``None`` if it does not say."""
    parts = _parameters_of(connection.strip())
    host, port = (parts.get(name) or os.environ.get(f"PG{name.upper()}", "") for name in ("host", "port"))
    host = "localhost" if host in ("", "127.0.0.1", "::1") or host.startswith("/") else host.lower()
    is_known = parts.get("dbname") and "service" not in parts
    return f"database {parts['dbname']!r} on {host}:{port or 5432}" if is_known else None


def _parameters_of(connection: str) -> Mapping[str, Any]:
    """Parse a connection string with the driver that Django uses. A string that only `awa` can judge has no parameters."""
    from django.db.backends.postgresql.psycopg_any import is_psycopg3

    driver = import_module("psycopg" if is_psycopg3 else "psycopg2")
    parse = driver.conninfo.conninfo_to_dict if is_psycopg3 else driver.extensions.parse_dsn
    # Unlike libpq, `awa` accepts schemes such as postgis, and the bare name of a database.
    scheme, separator, rest = connection.partition("://")
    is_url = separator and "=" not in scheme
    if not is_url and "=" not in connection:
        return {"dbname": connection}
    try:
        return dict(parse(f"postgresql://{rest}" if is_url else connection))
    except driver.ProgrammingError:
        return {}
