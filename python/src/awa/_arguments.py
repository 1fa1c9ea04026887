"""Translates the arguments of ``python -m awa`` and ``manage.py awa`` to those of the ``awa`` command."""

import argparse
import math
import os
from collections.abc import Mapping, Sequence

from . import _release

_GLOBAL_OPTIONS_WITH_VALUE = ("--database-url", "--schema", "--connections", "--installations", "--on")
_PROCESS_PER_TASK = "--process-per-task"
# The prefix of the variables that hold the application's own values while the worker has others.
_SAVED = "AWA_SAVED_"
# The variable that tells a task process how many jobs of one queue it can get at once.
JOBS_PER_PROCESS = "AWA_JOBS_PER_PROCESS"


def split_at_verb(arguments: Sequence[str]) -> tuple[list[str], str, list[str]]:
    """Return the global options before the verb, the verb or an empty string, and the rest."""
    index = 0
    while index < len(arguments) and arguments[index].startswith("-"):
        index += 2 if arguments[index] in _GLOBAL_OPTIONS_WITH_VALUE else 1
    return list(arguments[:index]), "".join(arguments[index : index + 1]), list(arguments[index + 1 :])


def end_of_options(arguments: Sequence[str]) -> int:
    return [*arguments, "--"].index("--")


def has_option(arguments: Sequence[str], *names: str) -> bool:
    return any(word.partition("=")[0] in names for word in arguments[: end_of_options(arguments)])


def parse_work(parser: argparse.ArgumentParser, arguments: list[str]) -> argparse.Namespace:
    """Parse the arguments after ``work``. Those that the parser doesn't know are in ``others``."""
    parser.add_argument("--queue", action="append", default=[], help="a queue to serve; default: those of the tasks")
    parser.add_argument(
        "--log-level",
        type=str.upper,
        choices=["DEBUG", "INFO", "WARNING", "ERROR", "CRITICAL"],
        help="the root logger's level; default: the application's, or else WARNING",
    )
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument(
        "--threads",
        action="store_true",
        help="run synchronous tasks on threads, which use less memory but cannot be killed individually",
    )
    mode.add_argument(_PROCESS_PER_TASK, action="store_true", help=argparse.SUPPRESS)
    count = next((index for index, word in enumerate(arguments) if word.startswith("-")), len(arguments))
    work, others = parser.parse_known_args(arguments[count:])
    work.modules = arguments[:count]
    work.others = others if work.threads else [_PROCESS_PER_TASK, *others]
    for module in work.modules:
        if module.endswith(".py") or not all(part.isidentifier() for part in module.split(".")):
            parser.error(f"{module} is not a module name, such as app.tasks")
    return work


def worker(work: argparse.Namespace, script: str, variables: Mapping[str, str]) -> tuple[list[str], dict[str, str]]:
    """Return the arguments and variables of a worker whose task processes run this shell script.

    Only the worker sees ``variables``. The application's own values can be secret too, so they stay out of the arguments.
    """
    saved = {_SAVED + name: os.environ[name] for name in variables if name in os.environ}
    restore = "".join(
        f'{name}="${_SAVED}{name}"; unset {_SAVED}{name}; ' if name in os.environ else f"unset {name}; " for name in variables
    )
    flags = [flag for flag in ("--reuse", "--handshake", "--keep-env", "--pass-output") if flag not in work.others]
    queues = ["--", *work.queue] if work.queue else []
    for_tasks = {JOBS_PER_PROCESS: str(_jobs_per_process(work.others)), **_release.recorded(work.modules)}
    return ["work", "--exec", restore + script, *flags, *work.others, *queues], {**variables, **saved, **for_tasks}


def _jobs_per_process(options: Sequence[str]) -> int:
    concurrency = _count(options, "--concurrency", default=4)
    share = math.ceil(concurrency / _count(options, "--processes", default=1))
    return min(share, _count(options, "--max-jobs-per-process", default=share))


def _count(options: Sequence[str], name: str, *, default: int) -> int:
    """Read an option of ``awa work``, which itself rejects an invalid value."""
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    parser.add_argument(name, dest="value", nargs="?")
    value = parser.parse_known_args(options)[0].value or ""
    return max(int(value), 1) if value.isdecimal() else default
