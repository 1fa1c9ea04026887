"""The program that ``python -m awa work`` has the worker start: it loads the application and serves its tasks."""

import importlib
import importlib.util
import logging
import os
import sys

from ._attempt import CURRENT
from ._serve import is_handshake_requested, serve
from ._tasks import REGISTRY, registered_handlers


class _WithJob(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        attempt = CURRENT.get(None)
        return (f"job {attempt.job}: " if attempt else "") + super().format(record)


def main(log_level: str, *modules: str) -> None:
    # Otherwise output would wait in a buffer, because it goes to a pipe.
    sys.stdout.reconfigure(line_buffering=True)  # type: ignore[union-attr]
    if "DJANGO_SETTINGS_MODULE" in os.environ:
        import django
        from django.utils.module_loading import autodiscover_modules

        django.setup()
        autodiscover_modules("tasks")
    for module in modules:
        _load(module)
    if not is_handshake_requested():
        # A module has called `awa.work`, which returns when the worker stops.
        return
    if not REGISTRY:
        raise SystemExit(f"found no tasks in {', '.join(modules) or 'the installed apps'}: define one with @awa.task")
    for registration in REGISTRY.values():
        registration.prepare()
    _configure_logging(log_level)
    serve(registered_handlers(), {queue for registration in REGISTRY.values() for queue in registration.queues})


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


def _configure_logging(level: str) -> None:
    root = logging.getLogger()
    if not root.handlers:
        handler = logging.StreamHandler()
        handler.setFormatter(_WithJob("%(levelname)s %(name)s: %(message)s"))
        root.addHandler(handler)
        if root.level == logging.WARNING:
            root.setLevel(logging.INFO)
    if level:
        root.setLevel(level)


if __name__ == "__main__":
    main(*sys.argv[1:])
