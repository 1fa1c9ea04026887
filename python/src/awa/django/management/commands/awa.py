"""``manage.py awa``: the ``awa`` command, with the project's settings, database and tasks."""

import argparse
import os
import re
import subprocess
import sys
from functools import partial
from importlib import import_module
from typing import Any

from django.conf import settings
from django.core.management import BaseCommand, CommandError
from django.db import connections

from ...._arguments import end_of_options, has_option, split_at_verb, worker
from ...._command import become_command, command
from ...._host import host
from .. import _directory, _target, _worker

_EPILOG = """\
common commands:
  work       run the project's tasks
  queues     list the queues with their counts, latency and workers
  list       list jobs with their args and last errors
  show       show one job with its attempts and logs
  retry      retry failed or cancelled jobs
  rerun      run completed jobs again, as new jobs
  cancel     cancel waiting or running jobs
  schedules  list the cron schedules
  doctor     check for problems
  serve      start the web dashboard

`%(prog)s help` lists all commands.
`%(prog)s COMMAND --help` describes one command."""
# Django's parser would handle these itself.
_FOR_AWA = ("-h", "--help", "--version")
_RESULT_ID = re.compile(r"([0-9]+)-[0-9a-f]{32}")


class Command(BaseCommand):  # type: ignore[misc]
    help = "Run and manage the project's Awa jobs. The database and schema come from the\nsettings, not from DATABASE_URL."
    # Only `work` runs the checks, so that the other commands remain usable after a bad deploy.
    requires_system_checks = ()

    def create_parser(self, prog_name: str, subcommand: str, **kwargs: Any) -> Any:
        # django-configurations replaces the inherited method with one that takes no keywords.
        parser = self._parser = super().create_parser(prog_name, subcommand, **kwargs)
        parser.usage = "%(prog)s COMMAND [OPTIONS]"
        parser.epilog = _EPILOG
        parser.formatter_class = argparse.RawDescriptionHelpFormatter
        parser.allow_abbrev = False
        parser.parse_args = partial(_parse, parser)
        return parser

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument(
            "--database", metavar="ALIAS", help="The entry of DATABASES to use. Defaults to that of the first Awa backend in TASKS."
        )
        parser.add_argument("--skip-checks", action="store_true", help="Start a worker without running the system checks.")

    def handle(self, *args: str, **options: Any) -> None:
        arguments = _with_job_ids(list(args))
        if set(arguments) <= {"-h", "--help"}:
            self.stdout.write(self._parser.format_help())
            return
        if options["verbosity"] == 0 and not has_option(arguments, "-q", "--quiet"):
            arguments.insert(0, "--quiet")
        verb = split_at_verb(arguments)[1]
        # A script that supplies the arguments itself may have more to do, so it must be neither replaced nor repeated.
        is_whole_program = self._called_from_command_line and "awa" in sys.orig_argv[1:]
        if not is_whole_program and verb in _target.SERVICES:
            advice = " In a test, run tasks with awa.testing.capture()." if verb == "work" else ""
            raise CommandError(f"`awa {verb}` cannot be called from Python: run `manage.py awa {verb}` as its own process.{advice}")
        if not is_whole_program:
            self._call(arguments, self._variables(arguments, options))
        elif verb == "work" and not has_option(arguments, "--exec"):
            self._work(arguments, options)
        else:
            _become(arguments, self._variables(arguments, options))

    def _variables(self, arguments: list[str], options: dict[str, Any]) -> dict[str, str]:
        variables = _target.variables(arguments, options["database"], lambda text: self.stderr.write(f"awa: warning: {text}"))
        return {**variables, "NO_COLOR": "1"} if options["no_color"] else variables

    def _work(self, arguments: list[str], options: dict[str, Any]) -> None:
        _directory.exit_if_trial()
        leading, _, rest = split_at_verb(arguments)
        work = _worker.parse(self._parser.prog, rest)
        if os.environ.pop(_worker.TASK_PROCESS, None):
            # The checks import the views for other commands, and projects rely on that to connect signal receivers.
            if not options["skip_checks"] and isinstance(urls := getattr(settings, "ROOT_URLCONF", None), str) and urls:
                import_module(urls)
            host(work.modules, work.queue, work.log_level, is_django=True)
            return
        if not options["skip_checks"]:
            self.check()
        translated, variables = worker(work, _worker.script(), self._variables(arguments, options))
        _become([*leading, *translated], variables)

    def _call(self, arguments: list[str], variables: dict[str, str]) -> None:
        ended = subprocess.run(
            [command(), *arguments],
            env={**os.environ, **variables},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            encoding="utf-8",
            errors="backslashreplace",
            check=False,
        )
        self.stdout.write(ended.stdout, ending="")
        if ended.returncode:
            reason = ended.stderr.strip() or ended.stdout.strip()
            raise CommandError(f"awa exited with {ended.returncode}: {reason}", returncode=ended.returncode)
        self.stderr.write(ended.stderr, ending="")


def _parse(parser: argparse.ArgumentParser, args: list[str]) -> argparse.Namespace:
    """Parse Django's options, wherever they are, and leave the rest in ``args``."""
    end = end_of_options(args)
    options, others = parser.parse_known_args([word for word in args[:end] if word not in _FOR_AWA])
    options.args = [*others, *(word for word in args[:end] if word in _FOR_AWA), *args[end:]]
    return options


def _with_job_ids(arguments: list[str]) -> list[str]:
    """Replace the result ids that directly follow the verb with their jobs' ids."""
    leading, verb, rest = split_at_verb(arguments)
    if verb not in ("show", "retry", "rerun", "cancel", "discard", "erase", "dead-letter", "reschedule", "move"):
        return arguments
    jobs = []
    while rest and (match := _RESULT_ID.fullmatch(rest[0])):
        jobs.append(match[1])
        rest = rest[1:]
    return [*leading, verb, *jobs, *rest]


def _become(arguments: list[str], variables: dict[str, str]) -> None:
    connections.close_all()
    become_command(arguments, variables)
