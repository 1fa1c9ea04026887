"""A task process: it loads the application and serves its tasks. ``python -m awa work`` runs this module as a program."""

import faulthandler
import importlib
import importlib.util
import io
import logging
import os
import sys
from collections.abc import Sequence
from datetime import timedelta

from ._arguments import JOBS_PER_PROCESS
from ._attempt import CURRENT, Unsupported
from ._execution import LOGGER
from ._lookup import project
from ._serve import Program, is_handshake_requested, serve
from ._tasks import REGISTRY, registered_handlers


class _WithJob(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        attempt = CURRENT.get(None)
        return (f"job {attempt.job}: " if attempt else "") + super().format(record)


def main(log_level: str, *arguments: str) -> None:
    """The arguments are the modules to import and, after ``--``, the queues that the worker is limited to."""
    end = [*arguments, "--"].index("--")
    if is_django := "DJANGO_SETTINGS_MODULE" in os.environ:
        import django

        _buffer_by_line()
        django.setup()
    host(arguments[:end], arguments[end + 1 :], log_level, is_django=is_django)


def _buffer_by_line() -> None:
    """Otherwise output would wait in a buffer, because it goes to a pipe. The application may have wrapped ``sys.stdout``."""
    for stream in (sys.__stdout__, sys.stdout):
        # A stream whose buffer was detached cannot be configured.
        if isinstance(stream, io.TextIOWrapper) and stream.buffer and not stream.closed:
            stream.reconfigure(line_buffering=True)


def host(modules: Sequence[str], served: Sequence[str], log_level: str | None, *, is_django: bool) -> None:
    """Import the tasks and serve them. With ``is_django``, Django must already be set up."""
    _buffer_by_line()
    if not faulthandler.is_enabled():
        # Its stack becomes the error of a job that crashes its process.
        faulthandler.enable(2, all_threads=False)
    queues: set[str] = set()
    if is_django:
        from .django import _discovery

        _discovery.import_tasks(scans=not modules, queues=served)
        queues = _discovery.default_queues(scans=not modules)
    for module in modules:
        if module in queues and module.isidentifier() and module not in sys.modules and not importlib.util.find_spec(module):
            raise SystemExit(f"{module} is a queue, not a module: pass --queue {module}")
        _load(module)
    if not is_handshake_requested():
        # A module has called `awa.work`, which returns when the worker stops.
        return
    if not REGISTRY and not queues:
        raise SystemExit(f"found no tasks in {', '.join(modules) or 'the installed apps'}: define one with @awa.task")
    for registration in REGISTRY.values():
        registration.prepare()
    _check_chunk_sizes(served)
    _configure_logging(log_level)
    queues |= {queue for registration in REGISTRY.values() for queue in registration.queues}
    handlers = registered_handlers()
    tasks = project(is_django=is_django)
    at_startup = set(REGISTRY)
    deadlines = _deadlines()
    # The worker reads deadlines only from its first processes.
    if is_first := "AWA_WORKER_STARTED" not in os.environ:
        deadlines |= {old: deadlines[kind] for old, kind in tasks.other_names(deadlines).items()}

    def load(kind: str) -> None:
        try:
            found = tasks.find(kind)
        except BaseException as error:
            # The deploy is at fault, so the job keeps its attempts.
            logging.getLogger(LOGGER).exception("cannot import %s", kind)
            raise Unsupported(f"this worker cannot import {kind}: {error!r}") from error
        if found:
            if REGISTRY[found].chunk and found not in at_startup:
                raise Unsupported(f"{kind} was imported too late for its jobs to share chunks: name its module at startup")
            handlers[kind] = REGISTRY[found].handler
            if REGISTRY[found].deadline is not None and kind not in deadlines and (is_first or found not in at_startup):
                advice = "%s was imported too late for its deadline to exceed the worker's: name its module at startup"
                logging.getLogger(LOGGER).warning(advice, kind)

    serve(Program(handlers, sorted(queues), deadlines, load))


def _check_chunk_sizes(served: Sequence[str]) -> None:
    capacity = int(os.environ.get(JOBS_PER_PROCESS, sys.maxsize))
    for kind, registration in REGISTRY.items():
        is_served = not served or not registration.queues.isdisjoint(served)
        if is_served and registration.chunk and registration.chunk.size > capacity:
            raise SystemExit(
                f"{kind} has chunks of {registration.chunk.size} jobs, but each process gets at most {capacity}: "
                "lower the size, or raise --concurrency to the size times --processes, and any --max-jobs-per-process to the size"
            )


def _deadlines() -> dict[str, float]:
    seconds = {}
    for kind, registration in REGISTRY.items():
        if isinstance(registration.deadline, timedelta):
            seconds[kind] = registration.deadline.total_seconds()
        elif registration.deadline is not None:
            logging.getLogger(LOGGER).warning("the deadline of %s must be a timedelta to exceed the worker's", kind)
    return seconds


def _load(name: str) -> None:
    """Import a module without holding its import lock, which handlers would wait for if it calls `awa.work`."""
    spec = None if name in sys.modules else importlib.util.find_spec(name)
    if name in sys.modules or spec is None or spec.loader is None:
        importlib.import_module(name)
        return
    module = sys.modules[name] = importlib.util.module_from_spec(spec)
    if package := name.rpartition(".")[0]:
        setattr(sys.modules[package], name.rpartition(".")[2], module)
    spec.loader.exec_module(module)


def _is_printed(record: logging.LogRecord) -> bool:
    """Whether Django's default handler, which is active with ``DEBUG``, has written the record to standard error."""
    handlers = logging.getLogger("django").handlers if record.name.startswith("django.") else []
    consoles = [it for it in handlers if type(it) is logging.StreamHandler and it.stream is sys.stderr]
    return any(record.levelno >= it.level and it.filter(record) for it in consoles)


def _configure_logging(level: str | None) -> None:
    root = logging.getLogger()
    if not root.handlers:
        handler = logging.StreamHandler()
        handler.setFormatter(_WithJob("%(levelname)s %(name)s: %(message)s"))
        handler.addFilter(lambda record: not _is_printed(record))
        root.addHandler(handler)
    if level:
        root.setLevel(level)


if __name__ == "__main__":
    main(*sys.argv[1:])
