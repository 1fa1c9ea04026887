"""Asks a Django database backend how it connects, so that the ``awa`` command can do the same."""

import logging
import re
from contextlib import closing
from copy import copy
from typing import Any, NoReturn

from django.core.management import CommandError

from .._execution import LOGGER
from ._settings import SHARED_PARAMETERS, require_postgresql, url_from

# `application_name` is omitted, because Awa recognizes its own stalled sessions by their name.
_PARAMETERS = (*SHARED_PARAMETERS, "keepalives", "tcp_user_timeout", "load_balance_hosts")
# The access tokens of Amazon RDS, Microsoft Entra (a JWT) and Google Cloud.
_TOKEN = re.compile(r".*[?&]X-Amz-Expires=.*|eyJ[\w-]+\.eyJ[\w-]+\.[\w-]+|ya29\..{20,}")
# First restores the startup role for this statement, because a pooler's session may have another client's SET ROLE.
_HAS_ROLE = "select current_user = %s::name from pg_catalog.set_config('role', null, true)"


def _fetch_value(connection: Any, url: str, query: str, *parameters: object) -> Any:
    """Run a query in a session like those of the ``awa`` command."""
    with closing(connection.Database.connect(url, connect_timeout=5)) as session:
        session.autocommit = True
        cursor = session.cursor()
        cursor.execute(query, parameters)
        return cursor.fetchone()[0]


class Login:
    """The parameters of the next connection that a database backend would open."""

    def __init__(self, connection: Any) -> None:
        require_postgresql(connection)
        self._connection = connection
        self._configured_password = connection.settings_dict["PASSWORD"] or connection.settings_dict["OPTIONS"].get("password")
        self._parameters, self._is_complete = _parameters_of(connection)
        self._password = str(self._parameters.get("password") or "")

    def url(self, *, migrates: bool = False) -> str:
        if not self._is_complete:
            logging.getLogger(LOGGER).warning(
                "DATABASES[%r] opens connections with its own code, which the awa command cannot run. "
                "It connects with the result of get_connection_params() instead.",
                self._connection.alias,
            )
        parameters = dict(self._parameters)
        # psycopg2 accepts both names.
        parameters.setdefault("dbname", parameters.get("database"))
        # libpq takes any other number than 0 for 1.
        if parameters.get("keepalives"):
            parameters["keepalives"] = int(int(parameters["keepalives"]) != 0)
        role = self._connection.settings_dict["OPTIONS"].get("assume_role")
        url = url_from(parameters, _PARAMETERS, role)
        return url if not role or self._can_send_role(url, role, migrates) else url_from(parameters, _PARAMETERS, None)

    def _can_send_role(self, url: str, role: str, migrates: bool) -> bool:
        alias = self._connection.alias
        problem = (
            f"A pooler such as PgBouncer rejects or ignores the assume_role of DATABASES[{alias!r}], which Awa sends as a startup option. "
            "Use the server's direct address, or a login role that needs no assume_role. "
            "`manage.py awa --database ALIAS` selects another entry."
        )
        try:
            if _fetch_value(self._connection, url, _HAS_ROLE, role):
                return True
        except self._connection.Database.Error as error:
            if "unsupported startup parameter" not in str(error):
                # The command reports or retries any other failure itself.
                logging.getLogger(LOGGER).warning("cannot check that the assume_role of DATABASES[%r] takes effect", alias)
                return True
            if migrates:
                raise CommandError(problem) from error
        # Existing projects rely on a login role that has the privileges too.
        logging.getLogger(LOGGER).warning("Continuing as the login role. %s", problem)
        return False

    def password_expires(self) -> bool:
        """Whether the password is an access token of a known format, or differs for each connection."""
        return bool(_TOKEN.fullmatch(self._password)) or Login(self._connection)._password != self._password

    def password_is_computed(self) -> bool:
        return self._password not in ("", self._configured_password)


class _Intercepted(BaseException):
    """Not an ``Exception``, so that a backend doesn't take it for a failure and retry."""


class _Driver:
    """Stands in for psycopg, and raises the parameters instead of connecting."""

    def __init__(self, module: Any) -> None:
        self._module = module

    def __getattr__(self, name: str) -> Any:
        return getattr(self._module, name)

    def connect(self, dsn: str = "", **parameters: Any) -> NoReturn:
        is_psycopg2 = self._module.__name__ == "psycopg2"
        parse = self._module.extensions.parse_dsn if is_psycopg2 else self._module.conninfo.conninfo_to_dict
        raise _Intercepted(parse(parameters.pop("conninfo", dsn)) | parameters)


def _parameters_of(connection: Any) -> tuple[dict[str, Any], bool]:
    """Return the parameters, and whether they are known to be all that the driver receives."""
    parameters = connection.get_connection_params()
    if pool := connection.settings_dict["OPTIONS"].get("pool"):
        return parameters, not (isinstance(pool, dict) and pool.keys() & {"connection_class", "conninfo", "kwargs"})
    # Some backends add their credentials only in `get_new_connection`.
    probe = copy(connection)
    probe.Database = _Driver(connection.Database)
    try:
        probe.connection = probe.get_new_connection(parameters)
    except _Intercepted as intercepted:
        return intercepted.args[0], True
    finally:
        # A backend with its own pool may keep the probe, to open connections with it.
        probe.Database = connection.Database
    if probe.connection is not connection.connection:
        probe.close()
    return parameters, False
