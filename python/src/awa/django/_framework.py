"""Hides the differences between ``django.tasks`` and the releases of its backport. A project can use both at once."""

import sys
import traceback
from dataclasses import fields
from functools import cache
from importlib import import_module
from importlib.util import find_spec
from typing import Any

from asgiref.sync import async_to_sync
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.dispatch import Signal

_NATIVE, _BACKPORT = _NAMES = "django.tasks", "django_tasks"
_SIGNAL_MODULES = [f"{name}.signals" for name in _NAMES]
_TIMES = ("enqueued_at", "started_at", "last_attempted_at", "finished_at")
_RESULT_FIELDS = ("task", "id", "args", "kwargs", "backend", "errors", "worker_ids", *_TIMES)


class Framework:
    """The parts of a tasks framework that Awa uses. They are all looked up here, before any task runs."""

    def __init__(self, name: str) -> None:
        base, backends, signals, exceptions = (
            import_module(f"{name}.{module}") for module in ("base", "backends.base", "signals", "exceptions")
        )
        self.backend_class = backends.BaseTaskBackend
        self.task_class = base.Task
        self.context_class = base.TaskContext
        self.error_class = base.TaskError
        self.normalize_json = base.normalize_json
        self.signals = {it: getattr(signals, it) for it in ("task_enqueued", "task_started", "task_finished")}
        self.invalid_task = getattr(exceptions, "InvalidTask", None) or exceptions.InvalidTaskError
        self.missing_result = exceptions.TaskResultDoesNotExist

        statuses = base.TaskResultStatus
        # Renamed in django-tasks 0.12.
        success = getattr(statuses, "SUCCEEDED", None) or statuses.SUCCESSFUL
        self.statuses = {it: statuses[it] for it in ("READY", "RUNNING", "FAILED")}
        self.statuses |= {"SUCCESSFUL": success, "SUCCEEDED": success}
        self._result_class = base.TaskResult
        # Only in django-tasks 0.11.
        self._has_metadata = any(field.name == "metadata" for field in fields(base.TaskResult))
        self._check_results()

    def _check_results(self) -> None:
        error = self.error_class(exception_class_path="builtins.Exception", traceback="")
        given = dict.fromkeys(_RESULT_FIELDS) | {"args": [], "kwargs": {}, "errors": [error], "worker_ids": ["awa"]}
        result = self.result("SUCCESSFUL", "value", {}, **given)
        if (result.return_value, self.context_class(task_result=result).attempt) != ("value", 1):
            raise ValueError("a result loses its return value or its attempts")

    def result(self, status: str, value: object, metadata: object, **given: object) -> Any:
        if self._has_metadata:
            given["metadata"] = metadata
        result = self._result_class(status=self.statuses[status], **given)
        object.__setattr__(result, "_return_value", value)
        return result

    def convert(self, result: Any) -> Any:
        """Return a result of the other framework as a result of this framework."""
        given = {name: getattr(result, name) for name in _RESULT_FIELDS}
        return self.result(result.status.name, result._return_value, {}, **given)


@cache
def _load(name: str) -> Framework:
    import_module(name)
    try:
        return Framework(name)
    except (ImportError, AttributeError, LookupError, TypeError, ValueError) as error:
        package = name.partition(".")[0]
        found = f"{package.replace('_', '-')} {getattr(sys.modules[package], '__version__', 'of this version')}"
        supported = "Django 6.0 or 6.1" if name == _NATIVE else "django-tasks 0.9 to 0.12"
        raise ImproperlyConfigured(f"Awa cannot run tasks with {found} ({error!r}): install {supported}") from error


# The project's own framework. Its signals and exceptions also cover the tasks of the other framework.
PRIMARY = _load(_BACKPORT if _BACKPORT in settings.INSTALLED_APPS or not find_spec(_NATIVE) else _NATIVE)


def calling_framework() -> Framework:
    """Return the framework that is creating a backend. Both read ``TASKS``, and pass the same arguments."""
    modules = (frame.f_globals.get("__name__") for frame, _ in traceback.walk_stack(sys._getframe()))
    return next((_load(name) for name in modules if name in _NAMES), PRIMARY)


def framework_of(task: object) -> Framework:
    classes = {name: getattr(sys.modules.get(f"{name}.base"), "Task", ()) for name in _NAMES}
    return next((_load(name) for name in _NAMES if isinstance(task, classes[name])), PRIMARY)


def deliveries(name: str, sender: type, result: Any) -> list[tuple[Any, Any]]:
    """Return the signals to send about a task, each with the form of the result that its receivers expect."""
    own, primary = framework_of(result.task).signals[name], PRIMARY.signals[name]
    if own is primary:
        return [(own, result)]
    # Both frameworks log each signal, and a receiver may be connected to both. Neither may report an event twice.
    covered = [receiver for group in primary._live_receivers(sender) for receiver in group]
    remaining = Signal()
    plain, coroutines = own._live_receivers(sender)
    for receiver in [*plain, *coroutines]:
        if receiver not in covered and getattr(receiver, "__module__", None) not in _SIGNAL_MODULES:
            remaining.connect(_relay(own, async_to_sync(receiver) if receiver in coroutines else receiver), weak=False)
    return [(primary, PRIMARY.convert(result)), (remaining, result)]


def _relay(signal: Any, receiver: Any) -> Any:
    return lambda **named: receiver(**named | {"signal": signal})


@cache
def joint_error(own: type[Exception], primary: type[Exception]) -> type[Exception]:
    """Return an exception class that callers of both frameworks catch."""
    return own if own is primary else type(own.__name__, (own, primary), {})
