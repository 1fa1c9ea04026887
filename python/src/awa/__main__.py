"""``python -m awa``: the ``awa`` command, with a ``work`` that runs this application's tasks."""

import argparse
import os
import shlex
import sys
from typing import NoReturn

from ._arguments import has_option, parse_work, split_at_verb, worker
from ._command import become_command

_WORK = """\
Imports the modules, and runs their tasks. With DJANGO_SETTINGS_MODULE, it also sets up Django and imports
the project's tasks, but prefer `manage.py awa work`. Each running synchronous task has a process to itself,
and async tasks share an event loop. Other options, such as --concurrency, --processes and --health, are those
of `awa work --help`."""


def main(arguments: list[str]) -> NoReturn:
    variables = _django_defaults(arguments)
    leading, verb, rest = split_at_verb(arguments)
    if verb == "work" and not has_option(arguments, "--exec"):
        translated, variables = _work(rest, variables)
        arguments = [*leading, *translated]
    become_command(arguments, variables)


def _work(arguments: list[str], variables: dict[str, str]) -> tuple[list[str], dict[str, str]]:
    parser = argparse.ArgumentParser(
        "python -m awa work", "%(prog)s MODULE... [OPTIONS]", _WORK, allow_abbrev=False
    )
    work = parse_work(parser, arguments)
    if not work.modules and "DJANGO_SETTINGS_MODULE" not in os.environ:
        parser.error("name the module with the tasks first, as in `python -m awa work app.tasks`")
    queues = ["--", *work.queue] if work.queue else []
    program = shlex.join([sys.executable, "-m", "awa._host", work.log_level or "", *work.modules, *queues])
    return worker(work, f"exec {program}", variables)


def _django_defaults(arguments: list[str]) -> dict[str, str]:
    """Return variables that lead the command to Django's database, unless the caller has chosen another."""
    if "DJANGO_SETTINGS_MODULE" not in os.environ or {"-h", "--help"} & set(arguments):
        return {}
    from django.conf import settings

    from .django import _settings

    backends = _settings.backends()
    backend = backends[0] if backends else _settings.BackendSettings()
    defaults = {"AWA_SCHEMA": backend.schema} if backends else {}
    database = settings.DATABASES.get(backend.database, {})
    if "AWA_INSTALLATIONS" not in os.environ and "postg" in database.get("ENGINE", ""):
        defaults["DATABASE_URL"] = _settings.url_of(database)
        _warn_of_another_database(arguments, defaults["DATABASE_URL"])
    return {name: value for name, value in defaults.items() if name not in os.environ}


def _warn_of_another_database(arguments: list[str], of_django: str) -> None:
    from .django._settings import place_of

    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    parser.add_argument("--database-url", nargs="?")
    flag = parser.parse_known_args(arguments)[0].database_url
    used, configured = place_of(flag or os.environ.get("DATABASE_URL", of_django)), place_of(of_django)
    if used and configured and used != configured:
        print(
            f"awa: warning: using {used} from {'--database-url' if flag else 'DATABASE_URL'}, but Django's settings "
            f"name {configured}. Unless both lead to one database, this command will not see Django's tasks.",
            file=sys.stderr,
        )


if __name__ == "__main__":
    main(sys.argv[1:])
