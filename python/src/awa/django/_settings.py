"""Reads which database and queues Django's settings give to Awa."""

import logging
import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any
from urllib.parse import parse_qsl, quote, unquote, urlencode

from django.apps import apps
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.utils.module_loading import import_string

from .._execution import LOGGER

_OPTIONS = ("database", "schema", "max_attempts")
_URL = re.compile(
    r"[\w+]+://(?:[^/@]*@)?(?P<host>\[.*]|[^/?:@,]*)(?::(?P<port>\d*))?(?:/(?P<dbname>[^?@]*))?(?:\?(?P<query>.*))?"
)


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


def _is_awa(path: str) -> bool:
    # Other backends may import models, so a subclass is recognized only once Django is set up.
    classes = import_string(path).__mro__ if path and apps.ready else ()
    return "awa.django.Backend" in (path, *(f"{it.__module__}.{it.__name__}" for it in classes))


def url_of(database: Mapping[str, Any], *, as_owner: bool = False) -> str:
    """Return the URL of an entry of ``DATABASES``. With ``as_owner``, it assumes the role that Django assumes."""
    parts = {name.lower(): database.get(name) for name in ("HOST", "PORT", "USER", "PASSWORD")}
    parts, options = {name: value for name, value in parts.items() if value}, database.get("OPTIONS", {})
    # Django's own options, such as `pool`, are not connection parameters.
    shared = ("host", "port", "user", "pass", "ssl", "service", "options", "channel_binding", "target_", "connect_timeout")
    parts = {name: value for name, value in options.items() if name.startswith((*shared, "requiressl"))} | parts
    # The `awa` command would reject these requirements, which it cannot check.
    for name, value in options.items():
        if (name in ("require_auth", "requirepeer") and value) or (name, value) == ("gssencmode", "require"):
            logging.getLogger(LOGGER).warning("Awa's own connections ignore the database option %s=%s", name, value)
    if as_owner and (role := options.get("assume_role")):
        parts["options"] = f"{parts.get('options', '')} -c role=" + re.sub(r"([\s\\])", r"\\\1", role)
    given = {name: value for name, value in {**parts, "dbname": database.get("NAME")}.items() if value}
    return f"postgresql://?{urlencode(given, quote_via=quote)}"


def place_of(connection: str) -> str | None:
    """Name the database and server of a connection string, or return ``None`` if it does not say."""
    if url := _URL.fullmatch(connection.strip()):
        parts = {name: unquote(value).strip("[]") for name, value in url.groupdict().items() if value}
        parts.update(parse_qsl(url["query"] or ""))
    elif "://" in connection:
        return None
    else:
        pairs = re.findall(r"(\w+)\s*=\s*('(?:\\.|[^'\\])*'|\S*)", connection) or [("dbname", connection)]
        parts = {name: value.strip("'") for name, value in pairs}
    host, port = (parts.get(name) or os.environ.get(f"PG{name.upper()}", "") for name in ("host", "port"))
    host = "localhost" if host in ("", "127.0.0.1", "::1") or host.startswith("/") else host.lower()
    is_known = parts.get("dbname") and "service" not in parts
    return f"database {parts['dbname']!r} on {host}:{port or 5432}" if is_known else None
