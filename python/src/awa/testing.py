"""Lists and runs the jobs that a test has enqueued, without a worker.

Jobs go through the test's own connection and transaction, so the database validates them, deduplicates
them and rolls them back as it does in production.
"""

from __future__ import annotations

import hashlib
import json
import sys
import time
import uuid
from collections import Counter
from collections.abc import Coroutine, Iterator, Mapping
from contextlib import closing, contextmanager
from contextvars import copy_context
from dataclasses import dataclass, replace
from datetime import datetime, timedelta, timezone
from typing import TYPE_CHECKING, Any, overload

from . import _django
from ._attempt import CURRENT, Attempt, GiveUp, Handler, Snooze, attempt_of
from ._checks import check
from ._complete import EventLoop, complete, complete_async
from ._drivers import Rows, async_driver
from ._enqueue_hooks import with_additions
from ._execution import Execution
from ._lookup import project
from ._protocol import handler_of
from ._run import Query, call
from ._schema import CAPTURES, Job, Schema
from ._tasks import registered_handlers
from .django._copies import without_copies

if TYPE_CHECKING:
    from ._run import _AsyncConnection, _Connection

__all__ = ["Jobs", "capture"]

# Jobs that enqueue each other endlessly must fail the test, not hang it.
_ROUNDS_MAX = 1000
# A job needs its parents and, if a parent is a batch, its members.
_LIST = """
select j.job_id, j.args::text, j.payload -> 'tags' ->> -1,
       array(select coalesce(m.on_job, n.on_job)
               from {schema}.needs n left join {schema}.needs m on m.job_id = n.on_job
              where n.job_id = j.job_id
              union select n.on_job from {schema}.needs n where n.job_id = j.job_id)
  from {schema}.live_jobs j
 where pg_catalog.starts_with(j.payload -> 'tags' ->> -1, {mark}::text)
 order by j.job_id
"""


@dataclass(frozen=True)
class _Enqueued:
    given: Job
    job: Job
    """With the additions of the enqueue hooks."""
    advanced: timedelta
    """How far the test had advanced time by then."""


@dataclass(frozen=True)
class _Stored:
    id: int
    given: Job
    job: Job
    is_scheduled: bool
    parents: list[int]


@contextmanager
def capture(schema: str = "awa") -> Iterator[Jobs]:
    """Isolate the jobs that this process enqueues in the block, from any thread or connection.

    Their unique keys and enqueue tokens cannot collide with those of other tests.
    """
    jobs, outer = Jobs(schema), CAPTURES.get(schema)
    CAPTURES[schema] = jobs
    try:
        yield jobs
    finally:
        del CAPTURES[schema]
        if outer:
            CAPTURES[schema] = outer


class Jobs:
    """The jobs of one test. Await the methods if the connection is async."""

    def __init__(self, schema: str) -> None:
        self._schema, self._mark = Schema(schema), f"awa-test-{uuid.uuid4().hex}-"
        self._by_tag: dict[str, _Enqueued] = {}
        self._advanced = timedelta(0)
        # Outcomes are kept here, because only a worker can store them.
        self._attempts: Counter[int] = Counter()
        self._completed: set[int] = set()
        self._failed: set[int] = set()
        self._releases: Counter[tuple[str, str]] = Counter()

    @call
    def enqueued(self) -> Query[list[Job]]:
        """List the test's unfinished jobs that the connection can see, oldest first, without what enqueue hooks have added."""
        query = self._query()
        return Query(query.statement, lambda rows: [stored.given for stored in query.read(rows)])

    def advance(self, by: timedelta, /) -> None:
        """Advance time for the scheduled jobs and for keys that are held for a period.

        Python's clock stays as it is, so a job that is enqueued later must wait for its whole delay. :meth:`run`
        also follows that clock if a library such as freezegun moves it.
        """
        check("timedelta", by=by)
        if by < timedelta(0):
            raise ValueError("time cannot go back")
        self._advanced += by

    @overload
    def run(
        self, connection: _AsyncConnection, /, handlers: Mapping[str, Handler] = ..., *, scheduled: bool = ...
    ) -> Coroutine[Any, Any, list[Attempt]]: ...
    @overload
    def run(
        self, connection: _Connection, /, handlers: Mapping[str, Handler] = ..., *, scheduled: bool = ...
    ) -> list[Attempt]: ...
    def run(self, connection: Any, /, handlers: Mapping[str, Handler] = {}, *, scheduled: bool = False) -> Any:
        """Run the due jobs, and those that they enqueue, in this thread. Return their attempts.

        ``handlers`` adds to the imported tasks. With ``scheduled``, the jobs that are already scheduled
        run too. Whatever a handler raises is raised here; a later call retries its job, if a worker would.
        """
        handlers = {**registered_handlers(), **handlers}
        if async_driver(connection):
            return self._run_async(connection, handlers, scheduled)
        attempts: list[Attempt] = []
        with closing(_Loop()) as loop:
            for round in range(_ROUNDS_MAX):
                due = self._due(self._stored(connection), scheduled and round == 0)
                if not due:
                    return attempts
                for stored in due:
                    # As in a worker, the language that a task activates ends with it.
                    copy_context().run(self._run_one, stored, handlers, attempts, loop)
        raise _endless()

    def _run_one(self, stored: _Stored, handlers: Mapping[str, Handler], attempts: list[Attempt], loop: EventLoop) -> None:
        with self._attempt(stored, attempts) as attempt:
            complete(_find_handler(handlers, attempt.kind)(attempt), loop)

    async def _run_async(self, connection: Any, handlers: Mapping[str, Handler], scheduled: bool) -> list[Attempt]:
        attempts: list[Attempt] = []
        for round in range(_ROUNDS_MAX):
            due = self._due(await self._stored(connection), scheduled and round == 0)
            if not due:
                return attempts
            for stored in due:
                with self._attempt(stored, attempts) as attempt:
                    await complete_async(_find_handler(handlers, attempt.kind)(attempt))
        raise _endless()

    def _due(self, unfinished: list[_Stored], scheduled: bool) -> list[_Stored]:
        blocking = self._failed | {stored.id for stored in unfinished}
        return [it for it in unfinished if (scheduled or not it.is_scheduled) and blocking.isdisjoint(it.parents)]

    @contextmanager
    def _attempt(self, stored: _Stored, attempts: list[Attempt]) -> Iterator[Attempt]:
        job, number = stored.job, self._attempts[stored.id] + 1
        details = {"metadata": job.metadata or {}, "tags": list(job.tags or [])}
        attempt = attempt_of({**vars(job), **details, "job": stored.id, "attempt": number})
        token = CURRENT.set(attempt)
        if job.until in ("started", "in_turn", "replaced"):
            self._release(job)
        try:
            with Execution(attempt):
                yield attempt
        except Snooze:
            raise
        except Exception as error:
            self._attempts[stored.id] = number
            if isinstance(error, GiveUp) or attempt.attempts_left == 0:
                self._failed.add(stored.id)
            raise
        else:
            self._completed.add(stored.id)
            attempts.append(attempt)
        finally:
            CURRENT.reset(token)
            if job.until in (None, "done") and (stored.id in self._completed or stored.id in self._failed):
                self._release(job)

    def _release(self, job: Job) -> None:
        """The database still holds the job's key, so later jobs get another."""
        self._releases[job.kind, str(job.key)] += 1

    @call
    def _stored(self) -> Query[list[_Stored]]:
        return self._query()

    def _query(self) -> Query[list[_Stored]]:
        def read(rows: Rows) -> list[_Stored]:
            found = {}
            for id, args, tag, parents in rows:
                enqueued = self._by_tag[tag]
                job = replace(enqueued.job, args=without_copies(json.loads(args)))
                # A worker would cancel the older jobs of such a key.
                identity = (job.kind, str(job.key)) if job.until == "replaced" else id
                found[identity] = _Stored(id, replace(enqueued.given, args=job.args), job, self._is_scheduled(enqueued), list(parents))
            finished = self._completed | self._failed
            return sorted((it for it in found.values() if it.id not in finished), key=lambda it: it.id)

        return Query(self._schema._reading(_LIST, mark=self._mark), read)

    def _is_scheduled(self, enqueued: _Enqueued) -> bool:
        run_at = enqueued.job.run_at
        return run_at is not None and run_at - datetime.now(timezone.utc) > self._advanced - enqueued.advanced

    def _isolate_job(self, job: Job) -> Job:
        enqueued = _Enqueued(job, with_additions(job), self._advanced)
        tag = self._mark + uuid.uuid4().hex
        self._by_tag[tag] = enqueued
        key = self._isolate_name(enqueued.job.key, self._generation_of(enqueued.job))
        return replace(enqueued.job, key=key, tags=[*(job.tags or []), tag])

    def _generation_of(self, job: Job) -> int:
        """Return a number that changes whenever the job's key is released."""
        if job.until == "period" and isinstance(job.period, timedelta) and job.period:
            due = max(time.time(), job.run_at.timestamp() if job.run_at else 0)
            return int((due + self._advanced.total_seconds()) // job.period.total_seconds())
        return self._releases[job.kind, str(job.key)]

    def _isolate_name(self, name: str | None, generation: int = 0) -> str | None:
        # An invalid key or token must reach the database as it is.
        if name is None or not 0 < len(str(name).encode()) <= 1000 or "\0" in str(name):
            return name
        return f"{self._mark}{generation}-{hashlib.sha256(str(name).encode()).hexdigest()}"


class _Loop(EventLoop):
    def run(self, awaitable: Any) -> Any:
        if not _django.is_in_use():
            return super().run(awaitable)
        # This runs Django's queries in the calling thread, which has the test's transaction.
        from asgiref.sync import async_to_sync

        async def wait() -> object:
            return await awaitable

        return async_to_sync(wait)()


def _find_handler(handlers: Mapping[str, Handler], kind: str) -> Handler:
    """Like a worker, find a task that has moved or is not imported yet."""
    if kind in handlers:
        return handler_of(handlers, kind)
    apps = sys.modules.get("django.apps")
    current = project(is_django=bool(apps and apps.apps.ready)).find(kind)
    return handler_of({**registered_handlers(), **handlers}, current or kind)


def _endless() -> RuntimeError:
    return RuntimeError(f"the jobs have enqueued further jobs {_ROUNDS_MAX} times in a row")
