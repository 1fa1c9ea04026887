"""The application's hooks that add to the metadata of each job that it enqueues."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextvars import ContextVar, copy_context
from dataclasses import dataclass, field, replace
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar
from urllib.parse import urlencode

from ._checks import described

if TYPE_CHECKING:
    from ._schema import Job

Describe = TypeVar("Describe", bound="Callable[[Job], Mapping[str, Any] | None]")
Value = TypeVar("Value")


@dataclass(frozen=True)
class EnqueueHook:
    describe: Callable[[Job], Mapping[str, Any] | None]
    separates_keys: bool


@dataclass(frozen=True)
class _Additions:
    """What the hooks add to one job."""

    metadata: dict[str, Any] = field(default_factory=dict)
    separating: set[str] = field(default_factory=set)
    """The names of the values that separate keys."""

    def separated(self, key: str | None) -> str | None:
        # An empty key must reach the database, which rejects it.
        if not self.separating or key in (None, ""):
            return key
        return f"{urlencode([(name, self.metadata[name]) for name in sorted(self.separating)])}/{key}"


ENQUEUE_HOOKS: list[EnqueueHook] = []
_EARLIER: ContextVar[tuple[Job, _Additions]] = ContextVar("awa.enqueue_hooks.earlier")


def on_enqueue(*, separates_keys: bool) -> Callable[[Describe], Describe]:
    """Register a function that takes each :class:`awa.Job` that this process enqueues, and returns metadata for it, or ``None``.

    It runs in the caller's thread and context, also for follow-ups and failure hooks, but not for schedules. The job's
    own ``metadata`` takes precedence. A wrapper of :func:`awa.around_attempt` reads the values from ``attempt.metadata``.

    Set ``separates_keys`` for a tenant, whose jobs are never duplicates of another's. The values then become a prefix of
    unique keys and enqueue tokens, as in ``tenant=north/order-17``. Leave it false for a trace or a request id.
    """

    def register(describe: Describe) -> Describe:
        ENQUEUE_HOOKS.append(EnqueueHook(describe, separates_keys))
        return describe

    return register


def with_additions(job: Job) -> Job:
    if not ENQUEUE_HOOKS:
        return job
    additions = _additions_to(job)
    on_failure = job.on_failure and with_additions(job.on_failure)
    return replace(job, metadata=additions.metadata or job.metadata, key=additions.separated(job.key), on_failure=on_failure)


def separated_token(token: str, job: Job) -> str | None:
    return _additions_to(job).separated(token)


def separating_values(job: Job) -> dict[str, Any]:
    """Return the metadata that would tell this job's keys from those of other tenants."""
    additions = _additions_to(job)
    return {name: additions.metadata[name] for name in additions.separating}


def with_hooks_run(job: Job, enqueue: Callable[[], Value]) -> Callable[[], Value]:
    """Run the hooks now, for a function that enqueues the job later."""
    context = copy_context()
    context.run(_EARLIER.set, (job, _additions_to(job)))
    return partial(context.run, enqueue)


def _additions_to(job: Job) -> _Additions:
    if (earlier := _EARLIER.get(None)) and earlier[0] is job:
        return earlier[1]
    additions = _Additions()
    for hook in ENQUEUE_HOOKS:
        values = hook.describe(job)
        if values is None:
            continue
        if not isinstance(values, Mapping):
            raise TypeError(f"{hook.describe!r} must return a mapping or None, not {described(values)}")
        additions.metadata.update(values)
        if hook.separates_keys:
            additions.separating.update(values)
    additions.metadata.update(job.metadata or {})
    return additions
