"""``manage.py awa work``. Each task process repeats the worker's command line, so it starts exactly as the project does."""

import argparse
import shlex
import sys
from collections.abc import Iterator

from ..._arguments import parse_work
from ._directory import initial_directory

TASK_PROCESS = "AWA_DJANGO_TASK_PROCESS"
_URL_OPTIONS = ("--database-url", "--direct-url")
_DESCRIPTION = """\
Run the project's tasks. Each running synchronous task has a process to itself,
which is started on demand and reused. Async tasks share an event loop.

With MODULEs, the worker imports only those and each app's `tasks` module,
instead of scanning the project for tasks."""
_EPILOG = """\
common worker options:
  --concurrency JOBS    concurrent jobs per queue; default: 4
  --drain               exit once no jobs are available or running
  --deadline-s SECONDS  time limit per attempt; default: 900, or the task's own
  --grace-s SECONDS     grace period for shutdown; default: 8
  --health ADDRESS      serve health probes and metrics at this address
  --store-output        store each task's output, for `awa show`
  --processes N         processes to keep while idle; default: 1
  --idle-timeout DURATION
                        stop other idle processes after this long; default: 60s
  --max-jobs-per-process JOBS
                        replace each process after this many jobs

`{program} help work` lists all worker options, and
`{program} --help` lists Django's, such as --settings and --database."""


def parse(program: str, arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        f"{program} work",
        "%(prog)s [MODULE...] [OPTIONS]",
        _DESCRIPTION,
        _EPILOG.format(program=program),
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
    )
    return parse_work(parser, arguments)


def script() -> str:
    """Return the shell script that starts a task process."""
    program = [sys.executable, *_without_urls(iter(sys.orig_argv[1:]))]
    return f"export {TASK_PROCESS}=1; cd -P {shlex.quote(initial_directory(program))} && exec {shlex.join(program)}"


def _without_urls(words: Iterator[str]) -> Iterator[str]:
    """Omit the worker's connection strings, because error trackers report a task's ``sys.argv``."""
    for word in words:
        if word in _URL_OPTIONS:
            next(words, None)
        elif word.partition("=")[0] not in _URL_OPTIONS:
            yield word
