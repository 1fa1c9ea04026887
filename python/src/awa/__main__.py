"""``python -m awa``: the ``awa`` command, with a ``work`` that runs this application's tasks."""

import argparse
import os
import shlex
import shutil
import sys
import sysconfig
from typing import Any, NoReturn
from urllib.parse import quote, urlencode

_WORK = """\
Imports the modules, and runs their tasks. With DJANGO_SETTINGS_MODULE, it also sets up Django and imports
each app's `tasks` module. Other options, such as --concurrency, --processes and --health, are those of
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
    command = _command()
    os.execve(command, [command, *arguments], {**os.environ, **added})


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
    program = shlex.join([sys.executable, "-m", "awa._host", options.log_level or "", *modules])
    # The application must see its own environment, without what was added for the worker.
    command = "".join(f"unset {name}; " for name in added) + f"exec {program}"
    flags = [flag for flag in ("--reuse", "--handshake", "--keep-env", "--pass-output") if flag not in others]
    return ["work", "--exec", command, *flags, *others, *(["--", *options.queue] if options.queue else [])]


def _command() -> str:
    """Find the `awa` command, preferring the one that was installed beside this interpreter."""
    schemes = [sysconfig.get_default_scheme(), sysconfig.get_preferred_scheme("user")]
    directories = [sysconfig.get_path("scripts", scheme) for scheme in schemes]
    command = shutil.which("awa", path=os.pathsep.join([directories[0], *os.get_exec_path(), directories[1]]))
    if command is None:
        raise SystemExit("the `awa` command is not installed: install its wheel, or run `pip install ./cli` in a clone")
    return command


def _django_defaults(arguments: list[str]) -> dict[str, str]:
    """Return variables that lead the command to Django's database, unless the caller has chosen another."""
    if "DJANGO_SETTINGS_MODULE" not in os.environ or {"-h", "--help"} & set(arguments):
        return {}
    from django.conf import settings

    backends = [it for it in getattr(settings, "TASKS", {}).values() if it.get("BACKEND") == "awa.django.Backend"]
    options = backends[0].get("OPTIONS", {}) if backends else {}
    defaults = {"AWA_SCHEMA": options["schema"]} if "schema" in options else {}
    database = settings.DATABASES.get(options.get("database", "default"), {})
    if "AWA_INSTALLATIONS" not in os.environ and "postg" in database.get("ENGINE", ""):
        defaults["DATABASE_URL"] = _url(database)
    return {name: value for name, value in defaults.items() if name not in os.environ}


def _url(database: dict[str, Any]) -> str:
    parts = {name.lower(): database.get(name) for name in ("HOST", "PORT", "USER", "PASSWORD")}
    # Django's own options, such as `pool`, are no connection parameters.
    shared = ("ssl", "service", "passfile", "options", "channel_binding", "target_session_attrs", "connect_timeout")
    parts |= {name: value for name, value in database.get("OPTIONS", {}).items() if name.startswith(shared)}
    given = {name: value for name, value in {**parts, "dbname": database.get("NAME")}.items() if value}
    return f"postgresql://?{urlencode(given, quote_via=quote)}"


if __name__ == "__main__":
    main(sys.argv[1:])
