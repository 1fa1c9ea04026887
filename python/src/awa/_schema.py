"""The calls: each describes its query once, for sync and async connections."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping
from dataclasses import KW_ONLY, dataclass, field, fields, replace
from datetime import datetime, timedelta
from functools import wraps
from inspect import signature
from itertools import starmap
from typing import Any, Concatenate, Literal, ParamSpec, Protocol, cast
from uuid import UUID

from ._checks import InvalidArgument, check, check_optional, described
from ._drivers import Json, Rows, Statement
from ._enqueue_hooks import separated_token, with_additions
from ._errors import Refused
from ._own_key import SQL_GUARD, Meaning, successors_among
from ._run import Query, call
from ._schedules import Schedule, ScheduleState
from ._workflows import Batch, BatchProgress, Result, SendOutcome, SignalOutcome

OfJob = ParamSpec("OfJob")
_JOBS_MAX = 100_000


@dataclass(frozen=True)
class Job:
    """A job to enqueue. Invalid values raise :class:`awa.Refused`: wrong types here, others when it is enqueued.

    - ``queue``: a declared queue (``awa declare-queue mail``).
    - ``kind``: selects the handler that runs the job.
    - ``args``: any value that ``json.dumps`` (or, on psycopg 3, its ``set_json_dumps`` function) accepts.
    - ``key``: a unique key, such as ``"order-17"``. While it is held, no other job of this kind is
      enqueued with it. Requires a READ COMMITTED transaction, PostgreSQL's default.
      A handler cannot enqueue other args with the key that its own job holds.
    - ``until``: how long the key is held: until the job has ``"started"``, until it is ``"done"``
      (the default), for a ``"period"``, or ``"forever"``. With ``"in_turn"``, one job per key runs
      and one waits, and further jobs are dropped. With ``"replaced"``, a new job replaces the
      waiting job.
    - ``period``: from one second to 100 years; only with ``until="period"``. A job belongs to the
      period of its ``run_at``, or to the current period if that is later.
    - ``deadline``: the time limit for each attempt. It replaces the worker's default.
    - ``expires_in``: the job is cancelled instead of started once it has been due for this long.
    - ``priority``: 1 (highest) to 4.
    - ``run_at``: the earliest start time, as a timezone-aware datetime.
    - ``max_attempts``: 1 to 32767.
    - ``shard``: less than the queue's shard count.
    - ``metadata``, ``tags``: stored and displayed with the job.
    - ``on_failure``: a job to enqueue once if this job fails permanently or, with ``on_cancel``, is
      cancelled. Only for :func:`awa.track` and :func:`awa.batch`.
    """

    queue: str
    kind: str
    args: Any = field(default_factory=dict)
    _: KW_ONLY
    key: str | None = None
    until: Literal["started", "in_turn", "replaced", "done", "period", "forever"] | None = None
    period: timedelta | None = None
    deadline: timedelta | None = None
    expires_in: timedelta | None = None
    priority: int = 2
    run_at: datetime | None = None
    max_attempts: int = 25
    shard: int = 0
    metadata: Mapping[str, Any] | None = None
    tags: list[str] | tuple[str, ...] | None = None
    on_failure: Job | None = None
    on_cancel: bool = False

    def __post_init__(self) -> None:
        check("text", queue=self.queue, kind=self.kind, until=self.until)
        check("key", key=self.key)
        check("int", priority=self.priority, max_attempts=self.max_attempts, shard=self.shard)
        check_optional("interval", period=self.period, deadline=self.deadline, expires_in=self.expires_in)
        check_optional("datetime", run_at=self.run_at)
        check_optional("mapping", metadata=self.metadata)
        check_optional("tags", tags=self.tags)
        _check_jobs(optional=True, on_failure=self.on_failure)
        if self.on_cancel and self.on_failure is None:
            raise ValueError("on_cancel needs an on_failure job")
        if self.run_at is not None and self.run_at.tzinfo is None:
            raise ValueError("run_at has no time zone: use an aware datetime, such as datetime.now(timezone.utc)")


def _check_jobs(*, optional: bool = False, **jobs: object) -> None:
    for name, job in jobs.items():
        if not isinstance(job, Job) and not (optional and job is None):
            raise InvalidArgument(f"{name} must be an awa.Job, such as task.job(...), not {described(job)}")


def _listed(name: str, jobs: Iterable[Job]) -> list[Job]:
    check("list", **{name: jobs})
    jobs = list(jobs)
    for job in jobs:
        _check_jobs(optional=False, **{f"each of {name}": job})
    return jobs


class Capture(Protocol):
    """Keeps the jobs of one test apart from all others."""

    def _isolate_job(self, job: Job) -> Job: ...
    def _isolate_name(self, name: str | None) -> str | None: ...


# The active capture of `awa.testing` for each schema.
CAPTURES: dict[str, Capture] = {}


@dataclass(frozen=True)
class Enqueued:
    """The result of enqueuing a job."""

    id: int
    """The job id."""
    outcome: Literal["new", "exists", "repeated"]
    """``exists``: another job holds the unique key, so nothing was enqueued. ``repeated``: an
    earlier call with the same token enqueued this job.
    """


@dataclass(frozen=True)
class Counts:
    """Exact job counts for a queue."""

    available: int
    """Due and waiting for a worker."""
    scheduled: int
    """Not due yet."""
    retryable: int
    """Waiting to be retried after a failed attempt."""
    running: int
    waiting_external: int
    """Waiting for a signal or another job."""
    completed: int
    failed: int
    """Failed permanently; can still be retried manually."""
    cancelled: int
    pruned_other: int
    """Completed and cancelled jobs that have been pruned."""
    pruned_failed: int
    """Failed jobs that have been pruned."""


# The function stands in the columns of a query with ORDER BY below it, so it runs once for each job, in this order: two
# transactions that enqueue the same keys don't wait for each other crosswise. Jobs without a key keep their order.
# JSON is sent as text, which bypasses any codec that the caller has registered for jsonb.
_ENQUEUE = """
select (e.told).job_id, (e.told).outcome
  from (select j.place,
               {schema}.enqueue_expiring(
                 j.expires_in, j.queue, j.kind, j.args::jsonb, j.key, j.until, j.period, j.deadline, j.priority, j.run_at,
                 j.max_attempts, j.shard, j.metadata::jsonb,
                 array(select pg_catalog.jsonb_array_elements_text(j.tags::jsonb)), {token}::text) as told
          from (select *
                  from unnest({queue}::text[], {kind}::text[], {args}::text[], {key}::text[], {until}::text[],
                              {period}::interval[], {deadline}::interval[], {priority}::int[],
                              {run_at}::timestamptz[], {max_attempts}::int[], {shard}::int[], {metadata}::text[],
                              {tags}::text[], {expires_in}::interval[])
                       with ordinality as j (queue, kind, args, key, until, period, deadline, priority, run_at, max_attempts,
                                             shard, metadata, tags, expires_in, place)
                 order by case when j.key is not null then j.kind end nulls first, j.key, j.place) as j) as e
"""
_IN_ORDER = " order by e.place"
# One job needs no arrays, which take longer to plan than the job takes to store.
_ENQUEUE_ONE = """
select job_id, outcome
  from {schema}.enqueue_expiring(
         {expires_in}::interval, {queue}::text, {kind}::text, {args}::text::jsonb, {key}::text, {until}::text,
         {period}::interval, {deadline}::interval, {priority}::int, {run_at}::timestamptz, {max_attempts}::int,
         {shard}::int, {metadata}::text::jsonb,
         array(select pg_catalog.jsonb_array_elements_text({tags}::text::jsonb)), {token}::text)
"""


def _arguments_of(
    build: Callable[OfJob, Job],
) -> Callable[[Callable[[Schema, Job], Query[Enqueued]]], Callable[Concatenate[Schema, OfJob], Query[Enqueued]]]:
    """Lets a method that takes a job take the arguments of a job instead."""

    def decorate(
        describe: Callable[[Schema, Job], Query[Enqueued]],
    ) -> Callable[Concatenate[Schema, OfJob], Query[Enqueued]]:
        @wraps(describe)
        def describe_arguments(schema: Schema, /, *args: OfJob.args, **kwargs: OfJob.kwargs) -> Query[Enqueued]:
            return describe(schema, build(*args, **kwargs))

        own, built = signature(describe), signature(build)
        parameters = [own.parameters["self"], *built.parameters.values()]
        describe_arguments.__signature__ = own.replace(parameters=parameters)  # type: ignore[attr-defined]
        return describe_arguments

    return decorate


def _number(rows: list[tuple[Any, ...]]) -> int:
    return int(rows[0][0])


def _whole(args: object) -> object:
    return args


def _signal_token(token: object) -> str:
    if not isinstance(token, str):
        raise InvalidArgument(f"token must be a string, not {described(token)}")
    # PostgreSQL can receive neither NUL nor surrogates, which no token contains.
    return token if token.isascii() and "\0" not in token else ""


def _message_id(id: str | None) -> object:
    if id is None:
        return None
    check("key", id=id)
    return _text(id)


def _text(value: object) -> object:
    """Convert an id that serves as a key or token. Only some drivers would do so themselves."""
    return str(value) if isinstance(value, UUID) or type(value) is int else value


def _document(job: Job) -> dict[str, object]:
    """Describe a job as ``awa.track`` and ``awa.batch`` expect. They reject the fields that they do not support."""
    hook, deadline = job.on_failure, job.deadline
    document = {
        **vars(job),
        "key": _text(job.key),
        "period": _interval(job.period) if job.period is not None else None,
        "deadline": _interval(deadline) if deadline is not None else None,
        "expires_in": _interval(job.expires_in) if job.expires_in is not None else None,
        "run_at": job.run_at and job.run_at.isoformat(),
        "on_failure": hook and {**_document(hook), "on_cancel": job.on_cancel},
        "on_cancel": None,
    }
    return {name: value for name, value in document.items() if value is not None or name == "args"}


def _interval(span: timedelta | str) -> str:
    if isinstance(span, str):
        return span
    return f"{span.days * 24} hours {span.seconds} seconds {span.microseconds} microseconds"


class Schema:
    """An Awa installation in the given schema. Module-level functions use ``Schema("awa")``."""

    def __init__(self, name: str) -> None:
        if not isinstance(name, str):
            raise InvalidArgument(f"the schema's name must be a string, not {described(name)}")
        self.name = name

    def _statement(self, template: str, **parameters: object) -> Statement:
        return Statement(template, self.name, parameters)

    def _reading(self, template: str, **parameters: object) -> Statement:
        return Statement(template, self.name, parameters, writes=False)

    def _captured(self, job: Job) -> Job:
        capture = CAPTURES.get(self.name)
        return capture._isolate_job(job) if capture else with_additions(job)

    def _enqueue_one(self, job: Job, token: str | None = None, meaning: Meaning = _whole) -> Query[Enqueued]:
        query = self._enqueue([job], token, meaning)
        return Query(query.statement, lambda rows: query.read(rows)[0])

    def _enqueue(self, jobs: Iterable[Job], token: str | None = None, meaning: Meaning = _whole) -> Query[list[Enqueued]]:
        jobs = list(jobs)
        successors = successors_among(jobs, meaning)
        if capture := CAPTURES.get(self.name):
            token = capture._isolate_name(token)
        rows = [
            {
                **vars(job),
                "args": Json(job.args),
                "key": _text(job.key),
                "metadata": None if job.metadata is None else Json(job.metadata),
                # PostgreSQL has no arrays of arrays.
                "tags": Json(job.tags) if job.tags else None,
            }
            for job in map(self._captured, jobs)
        ]
        if any(row["on_failure"] is not None for row in rows):
            raise Refused("a job with on_failure must be enqueued with awa.track or awa.batch")
        columns = [column.name for column in fields(Job) if column.name not in ("on_failure", "on_cancel")]
        arrays = {column: [row[column] for row in rows] for column in columns}
        parameters = {**arrays, "token": _text(token)}
        # A lone duplicate stores nothing, so its check need not abort the caller's transaction.
        if successors and (len(rows) > 1 or token is not None):
            statement = self._statement(_ENQUEUE + SQL_GUARD + _IN_ORDER, **parameters, **successors.sql_parameters())
        elif len(rows) == 1:
            values = {column: rows[0][column] for column in columns}
            statement = self._statement(_ENQUEUE_ONE, **values, token=_text(token))
        else:
            statement = self._statement(_ENQUEUE + _IN_ORDER, **parameters)

        def read(told: Rows) -> list[Enqueued]:
            enqueued = [Enqueued(*row) for row in told]
            if successors:
                successors.check([it.id for it in enqueued])
            return enqueued

        return Query(statement, read)

    @call
    @_arguments_of(Job)
    def enqueue(self, job: Job) -> Query[Enqueued]:
        """Enqueue a job in the connection's transaction. See :class:`awa.Job` for the arguments.

        The job exists once the transaction commits. The commit wakes workers, unless ``lock_timeout``
        or ``max_prepared_transactions`` is set. Then they find the job within 2 seconds.
        """
        return self._enqueue_one(job)

    @call
    def enqueue_many(self, jobs: Iterable[Job]) -> Query[list[Enqueued]]:
        """Enqueue up to 100,000 jobs atomically in one statement. Results are in the same order as ``jobs``.

        Jobs without a unique key enter their queues in that order too. Jobs with a key follow them,
        sorted by kind and key to avoid deadlocks.
        """
        jobs = _listed("jobs", jobs)
        if len(jobs) > _JOBS_MAX:
            raise InvalidArgument(f"jobs has {len(jobs)} jobs; at most {_JOBS_MAX} are allowed")
        return self._enqueue(jobs)

    @call
    def enqueue_once(self, token: str, job: Job) -> Query[Enqueued]:
        """Enqueue a job idempotently, so that the call can be retried after an unconfirmed commit.

        ``token`` is any string that identifies the call, such as a request id. For 24 hours,
        repeating the call with the same token and job enqueues nothing, and returns the original id
        with the outcome ``repeated``.
        """
        check("key", token=token)
        _check_jobs(job=job)
        # Without a token the job would be enqueued each time; an empty one is refused.
        return self._enqueue_one(job, separated_token(token, job) or "")

    @call
    def counts(self, queue: str) -> Query[Counts]:
        """Return exact job counts for a queue.

        Requires ``reader`` privileges and a READ COMMITTED transaction.
        """
        check("text", queue=queue)
        query = """
            select available, scheduled, retryable, running, waiting_external, completed, failed, cancelled,
                   pruned_other, pruned_failed
              from {schema}.counts({queue}::text)"""
        return Query(self._reading(query, queue=queue), lambda rows: Counts(*rows[0]))

    @call
    def notify_workers(self, queue: str) -> Query[None]:
        """Notify a queue's workers of new jobs.

        Needed only where :func:`awa.enqueue` does not notify. Call it after committing the jobs:
        notifying inside the transaction serializes commits.
        """
        check("text", queue=queue)
        return Query(self._statement("select {schema}.notify_workers({queue}::text)", queue=queue), lambda _: None)

    @call
    def cancel(self, job: int, grace: timedelta = timedelta(seconds=10)) -> Query[int]:
        """Request cancellation of a job in the connection's transaction; return the request id.

        A worker applies the request after the commit. A waiting job will not start, and a running
        job has the ``grace`` period to stop.
        """
        check("id", job=job)
        check_optional("interval", grace=grace)
        statement = self._statement("select {schema}.cancel({job}::bigint, {grace}::interval)", job=job, grace=grace)
        return Query(statement, _number)

    @call
    def erase(self, args: dict[str, Any], grace: timedelta = timedelta(seconds=10)) -> Query[dict[str, list[int]]]:
        """Erase the jobs whose args have these values, with their descendants and data; return their ids by outcome.

        While any job is unfinished, this only requests cancellations and returns them under ``cancelling``: commit,
        and call it again once a worker has applied them. Any other outcome than ``erased`` names data that is left.
        It leaves schedules and group settings, and requires the ``worker`` grants and a READ COMMITTED transaction.
        """
        check_optional("interval", grace=grace)
        query = """select outcome, jsonb_agg(job_id order by job_id)::text
                     from {schema}.erase({args}::text::jsonb, {grace}::interval) group by outcome"""
        statement = self._statement(query, args=Json(args), grace=grace)
        return Query(statement, lambda rows: {row[0]: json.loads(row[1]) for row in rows})

    @call
    def retry(self, job: int) -> Query[int]:
        """Request a retry of a failed or cancelled job, and of what its failure stopped; return the request id.

        The id of a batch stands for its failed members. The request is part of the connection's transaction.
        """
        check("id", job=job)
        return Query(self._statement("select {schema}.retry({job}::bigint)", job=job), _number)

    @call
    def request_outcome(self, request: int) -> Query[str | None]:
        """Return the outcome of a cancel or retry request, or ``None`` while it is pending.

        - ``retried``: the job was retried.
        - ``stopping``: the job was running and is being cancelled.
        - A job state, such as ``cancelled``, ``completed`` or ``failed``: the job's resulting
          state.
        - ``key_taken``: the job was not retried because another job holds its unique key.
        - ``not_found``: the job does not exist.
        - ``refused``: PostgreSQL rejected the request.
        - ``unknown``: outcomes are kept for only a day.
        """
        check("id", request=request)
        statement = self._reading("select {schema}.request_outcome({request}::bigint)", request=request)
        return Query(statement, lambda rows: cast("str | None", rows[0][0]))

    @call
    def job_state(self, job: int) -> Query[str | None]:
        """Return a job's state, or ``None`` if the job never existed or is no longer stored.

        The states are ``available``, ``scheduled``, ``retryable``, ``running``,
        ``waiting_external``, ``completed``, ``failed`` and ``cancelled``. Requires a READ COMMITTED
        transaction.
        """
        check("id", job=job)
        statement = self._reading("select {schema}.job_state({job}::bigint)", job=job)
        return Query(statement, lambda rows: cast("str | None", rows[0][0]))

    @call
    def track(self, job: Job, *, after: Iterable[str] = ()) -> Query[str]:
        """Enqueue a job in the connection's transaction, and return a handle for its result.

        The job waits for the tracked jobs and batches whose handles are in ``after``, and is cancelled
        unless they all succeed. It cannot have a unique key or, with ``after``, a ``run_at``.
        """
        if isinstance(after, str):
            raise TypeError("after must be a list of handles, not a single handle")
        _check_jobs(job=job)
        check("list", after=after)
        after = list(after)
        check("tags", after=after)
        query = "select {schema}.track({job}::text::jsonb, {after}::text[])"
        statement = self._statement(query, job=Json(_document(self._captured(job))), after=after)
        return Query(statement, lambda rows: str(rows[0][0]))

    @call
    def batch(self, members: Iterable[Job], *, then: Job | None = None, on_success: Job | None = None) -> Query[Batch]:
        """Enqueue up to 100,000 jobs without unique keys as a batch, in the connection's transaction.

        The batch fails unless all members succeed, which cancels its dependants and the follow-up
        ``on_success``. They run once the failed members have been retried and have succeeded.

        The follow-up ``then`` runs once all members have finished, whatever their outcomes. Such a
        batch doesn't fail, so other jobs can depend only on its follow-up.
        """
        _check_jobs(optional=True, then=then, on_success=on_success)
        then, on_success = then and self._captured(then), on_success and self._captured(on_success)
        if then and on_success:
            raise ValueError("a batch has one follow-up: pass then or on_success, not both")
        follow_up = {**_document(on_success), "on_success": True} if on_success else then and _document(then)
        statement = self._statement(
            "select handle, follow_up from {schema}.batch({members}::text::jsonb, {then}::text::jsonb)",
            members=Json([_document(self._captured(member)) for member in _listed("members", members)]),
            then=None if follow_up is None else Json(follow_up),
        )
        return Query(statement, lambda rows: Batch(*rows[0]))

    @call
    def result(self, handle: str, *, wait: timedelta = timedelta(0)) -> Query[Result]:
        """Return the outcome of a tracked job or a batch. An unknown handle raises :class:`awa.Refused`.

        With ``wait``, poll until it has finished, and return a ``pending`` result if it has not by
        then. Commit the job first, or it cannot start. Waiting requires READ COMMITTED, and keeps any
        transaction open, so prefer a connection in autocommit mode.

        After a manual retry, ``wait`` waits for the new outcome. Without it, this returns the old failure
        until the new run finishes.
        """
        return self._result(handle, wait)

    def _result(self, handle: str, wait: timedelta) -> Query[Result]:
        check("text", handle=handle)
        check("timedelta", wait=wait)
        if wait < timedelta(0):
            raise ValueError("wait must not be negative")

        def read(rows: Rows) -> Result:
            state, value, error, isolation = rows[0]
            if wait and not isolation.startswith("read "):
                raise Refused(f"waiting for a result needs a READ COMMITTED transaction, and this one is {isolation}")
            return Result(state, None if value is None else json.loads(value), error)

        argument = "{handle}::text"
        if wait:
            # The setting makes a retried job pending, for this call only.
            argument = f"case pg_catalog.set_config('awa.waiting', 'on', true) when 'on' then {argument} end"
        query = f"""
            select state, value::text, error, pg_catalog.current_setting('transaction_isolation')
              from {{schema}}.result({argument})"""
        statement = self._reading(query, handle=handle)
        return Query(statement, read, lambda result: result.state != "pending", wait.total_seconds())

    @call
    def signal(self, token: str, value: Any = None) -> Query[SignalOutcome]:
        """Send up to 64 KiB of JSON to the job that created ``token``, in the connection's transaction.

        ``token`` may be untrusted input. Only an ``accepted`` value is stored; the other outcomes are
        ``duplicate``, ``timed_out``, ``job_cancelled``, ``job_completed`` and ``unknown_token``.
        """
        query = "select {schema}.signal({token}::text, {value}::text::jsonb)"
        statement = self._statement(query, token=_signal_token(token), value=Json(value))
        return Query(statement, lambda rows: cast("SignalOutcome", rows[0][0]))

    @call
    def signal_at(self, address: str, value: Any = None) -> Query[SignalOutcome]:
        """Like :func:`awa.signal`, for the signal that holds ``address``, such as ``"order/123"``.

        If no job holds the address yet, the value is ``accepted`` and kept for seven days. The other
        outcomes are ``duplicate``, ``timed_out``, ``job_cancelled`` and ``job_completed``. Addresses can
        be guessed, so authenticate the sender. Requires ``EXECUTE`` on ``signal_at(text, jsonb)``.
        """
        check("key", address=address)
        query = "select {schema}.signal_at({address}::text, {value}::text::jsonb)"
        statement = self._statement(query, address=_text(address), value=Json(value))
        return Query(statement, lambda rows: cast("SignalOutcome", rows[0][0]))

    @call
    def send(self, address: str, value: Any = None, *, id: str | None = None) -> Query[SendOutcome]:
        """Send up to 64 KiB of JSON to the mailbox that holds ``address``, in the connection's transaction.

        A mailbox queues one message for each ``id``, which is random by default. Only a ``queued`` value is
        stored; the other outcomes are ``duplicate``, ``closed``, ``full``, ``job_cancelled`` and
        ``job_completed``. If no job holds the address yet, messages are kept for seven days. Addresses can be
        guessed, so authenticate the sender. Requires ``EXECUTE`` on ``send(text, jsonb, text)``.
        """
        check("key", address=address)
        query = "select {schema}.send({address}::text, {value}::text::jsonb, {id}::text)"
        statement = self._statement(query, address=_text(address), value=Json(value), id=_message_id(id))
        return Query(statement, lambda rows: cast("SendOutcome", rows[0][0]))

    @call
    def send_by_token(self, token: str, value: Any = None, *, id: str | None = None) -> Query[SendOutcome]:
        """Like :func:`awa.send`, for a mailbox's token, which may be untrusted input.

        It can also return ``unknown_token``, and requires only ``producer`` privileges.
        """
        query = "select {schema}.send_by_token({token}::text, {value}::text::jsonb, {id}::text)"
        statement = self._statement(query, token=_signal_token(token), value=Json(value), id=_message_id(id))
        return Query(statement, lambda rows: cast("SendOutcome", rows[0][0]))

    @call
    def batch_progress(self, handle: str) -> Query[BatchProgress]:
        """Count a batch's members by outcome."""
        check("text", handle=handle)
        query = "select pending, completed, failed, cancelled from {schema}.batch_progress({handle}::text)"
        return Query(self._reading(query, handle=handle), lambda rows: BatchProgress(*rows[0]))

    @call
    def cancel_batch(self, handle: str, grace: timedelta = timedelta(seconds=10)) -> Query[int]:
        """Cancel a batch, its follow-up and its unfinished members; return the number of those members.

        Running members have the ``grace`` period to stop. Requires ``worker`` privileges and a READ
        COMMITTED transaction.
        """
        check("text", handle=handle)
        check_optional("interval", grace=grace)
        query = "select {schema}.cancel_batch({handle}::text, {grace}::interval)"
        return Query(self._statement(query, handle=handle, grace=grace), _number)

    @call
    def set_schedule(
        self, name: str, expression: str, job: Job, *, zone: str = "UTC", catch_up: int = 1, skip_overlap: bool = False
    ) -> Query[ScheduleState]:
        """Create or replace a cron schedule in the connection's transaction, and return its state.

        A new expression or zone is ``pending`` until a worker validates it: :func:`awa.schedules` shows
        the outcome. ``catch_up`` is how many missed occurrences are enqueued after downtime. With
        ``skip_overlap``, an occurrence is skipped while the previous job is live. The job cannot have
        a key or a ``run_at``. A schedule keeps its stored key unless the kind changes. Requires ``worker``
        privileges.
        """
        check("text", name=name, expression=expression, zone=zone)
        check("int", catch_up=catch_up)
        check_optional("bool", skip_overlap=skip_overlap)
        _check_jobs(job=job)
        query = """
            select {schema}.set_schedule({name}::text, {expression}::text, {job}::text::jsonb, {zone}::text,
                                         {catch_up}::int, {skip}::boolean)"""
        statement = self._statement(
            query, name=name, expression=expression, job=Json(_document(job)), zone=zone, catch_up=catch_up, skip=skip_overlap
        )
        return Query(statement, lambda rows: cast("ScheduleState", rows[0][0]))

    @call
    def remove_schedule(self, name: str) -> Query[bool]:
        """Remove a schedule, but not its jobs; return whether it existed. Requires ``worker`` privileges."""
        check("text", name=name)
        return Query(self._statement("select {schema}.remove_schedule({name}::text)", name=name), lambda rows: bool(rows[0][0]))

    @call
    def schedules(self) -> Query[list[Schedule]]:
        """List all schedules by name. Requires ``reader`` privileges."""
        query = """
            select name, state, error, expression, zone, queue, kind, args::text, catch_up, skip_overlap, next_at, last_at,
                   last_job, skipped, last_skipped_at
              from {schema}.list_schedules()"""

        def read(rows: Rows) -> list[Schedule]:
            return [replace(stored, args=json.loads(stored.args)) for stored in starmap(Schedule, rows)]

        return Query(self._reading(query), read)
