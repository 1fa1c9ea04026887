"""``python -m awa``: the ``awa`` command, with a ``work`` that runs this application's tasks."""

import argparse
import os
import shlex
import sys
from typing import NoReturn

from ._command import command

_WORK = """\
Imports the modules, and runs their tasks. With DJANGO_SETTINGS_MODULE, it also sets up Django and imports
the project's tasks. Other options, such as --concurrency, --processes and --health, are those of
`awa work --help`."""
_GLOBAL_OPTIONS_WITH_VALUE = ("--database-url", "--schema", "--connections", "--installations", "--on")


def main(arguments: list[str]) -> NoReturn:
    added = _django_defaults(arguments)
    # Global options may come first.
    verb = 0
    while verb < len(arguments) and arguments[verb].startswith("-"):
        verb += 2 if arguments[verb] in _GLOBAL_OPTIONS_WITH_VALUE else 1
    if arguments[verb : verb + 1] == ["work"] and not any(word.startswith("--exec") for word in arguments):
        arguments = [*arguments[:verb], *_work(arguments[verb + 1 :], added)]
    path = command()
    os.execve(path, [path, *arguments], {**os.environ, **added})


def _work(arguments: list[str], added: dict[str, str]) -> list[str]:
    """Translate to the arguments of `awa work`."""
    parser = argparse.ArgumentParser(
        "python -m awa work", "%(prog)s MODULE... [OPTIONS]", _WORK, allow_abbrev=False
    )
    parser.add_argument("--queue", action="append", default=[], help="a queue to serve; default: those of the tasks")
    parser.add_argument(
        "--log-level",
        type=str.upper,
        choices=["DEBUG", "INFO", "WARNING", "ERROR", "CRITICAL"],
        help="the root logger's level; default: INFO, unless the application configures that logger",
    )
    count = next((index for index, word in enumerate(arguments) if word.startswith("-")), len(arguments))
    modules, (options, others) = arguments[:count], parser.parse_known_args(arguments[count:])
    if not modules and "DJANGO_SETTINGS_MODULE" not in os.environ:
        parser.error("name the module with the tasks first, as in `python -m awa work app.tasks`")
    for module in modules:
        if module.endswith(".py") or not all(part.isidentifier() for part in module.split(".")):
            parser.error(f"{module} is not a module name, such as app.tasks")
    queues = ["--", *options.queue] if options.queue else []
    program = shlex.join([sys.executable, "-m", "awa._host", options.log_level or "", *modules, *queues])
    # The application must see its own environment, without what was added for the worker.
    script = "".join(f"unset {name}; " for name in added) + f"exec {program}"
    flags = [flag for flag in ("--reuse", "--handshake", "--keep-env", "--pass-output") if flag not in others]
    return ["work", "--exec", script, *flags, *others, *queues]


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
