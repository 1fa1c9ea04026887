"""Enqueue PostgreSQL-backed jobs in your own transaction.

Every function takes a connection of psycopg, psycopg2, asyncpg, Django or SQLAlchemy, or a SQLAlchemy
session, as its first argument. With an async connection or session, it returns a coroutine.

    with psycopg.connect(url) as connection:
        connection.execute("insert into orders (id) values (17)")
        awa.enqueue(connection, "mail", "send_mail", {"to": "ada@example.org"}, key="order-17")

The module-level functions use the schema ``awa``; for another schema, use ``awa.Schema(name)``.
They call Awa's SQL functions, so enqueuing behaves the same from Python, SQL and Rust.
"""

from ._attempt import Attempt, DeadlineExceeded, FailedJob, GiveUp, RetryAfter, Snooze, current_attempt
from ._checks import InvalidArgument
from ._chunks import Chunk
from ._enqueue_hooks import on_enqueue
from ._errors import Busy, Error, NotReady, Refused
from ._hooks import around_attempt, lifespan
from ._outcomes import is_outcome_unknown
from ._schedules import Schedule, ScheduleState
from ._schema import Counts, Enqueued, Job, Schema
from ._tasks import Task, TaskResult, task
from ._work import work
from ._workflows import Batch, BatchProgress, Result, SendOutcome, SignalOutcome

__all__ = [
    "Attempt",
    "Batch",
    "BatchProgress",
    "Busy",
    "Chunk",
    "Counts",
    "DeadlineExceeded",
    "Enqueued",
    "Error",
    "FailedJob",
    "GiveUp",
    "InvalidArgument",
    "Job",
    "NotReady",
    "Refused",
    "Result",
    "RetryAfter",
    "Schedule",
    "ScheduleState",
    "Schema",
    "SendOutcome",
    "SignalOutcome",
    "Snooze",
    "Task",
    "TaskResult",
    "around_attempt",
    "batch",
    "batch_progress",
    "cancel",
    "cancel_batch",
    "counts",
    "current_attempt",
    "enqueue",
    "enqueue_many",
    "enqueue_once",
    "erase",
    "is_outcome_unknown",
    "job_state",
    "lifespan",
    "notify_workers",
    "on_enqueue",
    "remove_schedule",
    "request_outcome",
    "result",
    "retry",
    "schedules",
    "send",
    "send_by_token",
    "set_schedule",
    "signal_at",
    "task",
    "track",
    "work",
]

_awa = Schema("awa")
enqueue = _awa.enqueue
enqueue_many = _awa.enqueue_many
enqueue_once = _awa.enqueue_once
counts = _awa.counts
notify_workers = _awa.notify_workers
cancel = _awa.cancel
erase = _awa.erase
retry = _awa.retry
request_outcome = _awa.request_outcome
job_state = _awa.job_state
batch = _awa.batch
batch_progress = _awa.batch_progress
cancel_batch = _awa.cancel_batch
result = _awa.result
send = _awa.send
send_by_token = _awa.send_by_token
# Not in __all__, where it would shadow the standard module after `from awa import *`.
signal = _awa.signal
signal_at = _awa.signal_at
track = _awa.track
set_schedule = _awa.set_schedule
remove_schedule = _awa.remove_schedule
schedules = _awa.schedules
