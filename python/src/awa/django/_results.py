"""Converts between Django's calls and results and what a job stores."""

import json
import secrets
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, fields
from datetime import datetime, timedelta
from typing import Any

from django.conf import settings
from django.utils import timezone
from django.utils.crypto import salted_hmac

from .._checks import InvalidArgument, described
from .._codec import encode
from .._protocol import class_in
from ._copies import with_copies, without_aliases
from ._framework import PRIMARY, framework_of
from ._options import named_positions

# The only member of an object that holds a value as JSON text, because jsonb cannot hold NaN, NUL or surrogates.
_AS_TEXT = "$awa.json"
# The members of a job's result if the task has left metadata.
_VALUE, _METADATA = "$awa.value", "$awa.metadata"


def pack(value: object, place: str) -> Any:
    """Return the stored form of any value that Django's own backends accept."""
    try:
        text = json.dumps(PRIMARY.normalize_json(value))
    except (TypeError, ValueError) as error:
        raise InvalidArgument(f"{place} is {described(value)}, which JSON cannot hold: {error}") from error
    plain = json.loads(text)
    try:
        return {_AS_TEXT: text} if _is_packed(plain) or _has_metadata(plain) else encode(plain, Any, place)
    except InvalidArgument:
        return {_AS_TEXT: text}


def unpack(stored: Any) -> Any:
    return json.loads(stored[_AS_TEXT]) if _is_packed(stored) else stored


def _is_packed(value: object) -> bool:
    return isinstance(value, dict) and value.keys() == {_AS_TEXT}


def pack_result(returned: object, metadata: object) -> Any:
    value = pack(returned, "the return value")
    return {_VALUE: value, _METADATA: pack(metadata, "the metadata")} if metadata else value


def unpack_result(stored: Any) -> tuple[Any, Any]:
    """Return a task's return value and its metadata."""
    return (unpack(stored[_VALUE]), unpack(stored[_METADATA])) if _has_metadata(stored) else (unpack(stored), {})


def _has_metadata(value: object) -> bool:
    return isinstance(value, dict) and value.keys() == {_VALUE, _METADATA}


def call_of(task: Any, args: Sequence[Any], kwargs: Mapping[str, Any], run_at: datetime | None) -> dict[str, Any]:
    """Return the args of the job for a call."""
    call = {
        "args": [pack(value, f"args[{index}]") for index, value in enumerate(args)],
        "kwargs": {name: pack(value, name) for name, value in kwargs.items()},
        "priority": task.priority,
        "backend": task.backend,
        # Applications show result ids to their users, who must not be able to guess others.
        "secret": secrets.token_hex(16),
        **({"run_after": run_at.isoformat()} if run_at else {}),
    }
    return with_copies(task, call)


def stored_call(job: int, args: dict[str, Any]) -> dict[str, Any]:
    """Read a job's args. Those from `awa.set_schedule` or from SQL are just the task's keyword arguments."""
    if _is_envelope(args):
        return without_aliases(args)
    return {"args": [], "kwargs": args, "secret": salted_hmac("awa.django", str(job), algorithm="sha256").hexdigest()[:32]}


def meaning_of(task: Any, args: Any) -> object:
    """Return what a job's args pass to the task, whether by position or by name."""
    if not isinstance(args, dict):
        return args
    positional, keywords = (args["args"], args["kwargs"]) if _is_envelope(args) else ([], args)
    named = named_positions(task, positional)
    if named.keys() & keywords.keys():
        return [positional, keywords]
    return [positional[len(named) :], named | keywords]


def _is_envelope(args: Mapping[str, Any]) -> bool:
    return args.keys() >= {"args", "kwargs", "secret"}


@dataclass(frozen=True)
class StoredTask:
    """What a job says about its task."""

    job: int
    queue: str
    call: Mapping[str, Any]
    status: str
    enqueued_at: datetime | None
    attempted_at: datetime | None = None
    finished_at: datetime | None = None
    attempts: int = 0
    errors: Sequence[Mapping[str, Any]] = ()
    value: Any = None

    def result(self, task: Any, backend: str) -> Any:
        call = self.call
        run_after = _local(datetime.fromisoformat(call["run_after"])) if "run_after" in call else None
        priority = call.get("priority", task.priority)
        starts = [start for start in [*map(_start_of, self.errors), self.attempted_at] if start]
        return framework_of(task).result(
            self.status,
            *unpack_result(self.value),
            task=changed(task, queue_name=self.queue, priority=priority, backend=backend, run_after=run_after),
            id=f"{self.job}-{call['secret']}",
            enqueued_at=_local(self.enqueued_at),
            started_at=min(map(_local, starts), default=None),
            last_attempted_at=_local(starts[-1]) if starts else None,
            finished_at=_local(self.finished_at),
            args=[unpack(value) for value in call["args"]],
            kwargs={name: unpack(value) for name, value in call["kwargs"].items()},
            backend=backend,
            errors=[task_error(task, entry.get("detail") or entry.get("error") or "") for entry in self.errors],
            worker_ids=["awa"] * self.attempts,
        )


def changed(task: Any, **changes: object) -> Any:
    """Like ``task.using``, but without validation: a job may be in a queue that the settings do not list."""
    copy = object.__new__(type(task))
    for field in fields(task):
        object.__setattr__(copy, field.name, changes.get(field.name, getattr(task, field.name)))
    return copy


def task_error(task: Any, text: str) -> Any:
    return framework_of(task).error_class(exception_class_path=class_in(text), traceback=text)


def _start_of(error: Mapping[str, Any]) -> datetime | None:
    if error.get("at") is None or error.get("ms") is None:
        return None
    return datetime.fromisoformat(error["at"].replace("Z", "+00:00")) - timedelta(milliseconds=error["ms"])


def _local(time: datetime | None) -> Any:
    is_converted = time and not settings.USE_TZ and timezone.is_aware(time)
    return timezone.make_naive(time, timezone.get_default_timezone()) if is_converted else time
