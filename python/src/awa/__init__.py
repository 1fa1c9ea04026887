"""Enqueue PostgreSQL-backed jobs in your own transaction.

Every function takes a connection of psycopg, psycopg2, asyncpg, Django or SQLAlchemy, or a SQLAlchemy
session, as its first argument. With an async connection or session, it returns a coroutine.

    with psycopg.connect(url) as connection:
        connection.execute("insert into orders (id) values (17)")
        awa.enqueue(connection, "mail", "send_mail", {"to": "ada@example.org"}, key="order-17")

The module-level functions use the schema ``awa``; for another schema, use ``awa.Schema(name)``.
They call Awa's SQL functions, so enqueuing behaves the same from Python, SQL and Rust.
"""

from ._run import Busy, Error, NotReady, Refused
from ._schema import Counts, Enqueued, Job, Schema
from ._work import Attempt, GiveUp, work

__all__ = [
    "Attempt",
    "Busy",
    "Counts",
    "Enqueued",
    "Error",
    "GiveUp",
    "Job",
    "NotReady",
    "Refused",
    "Schema",
    "cancel",
    "counts",
    "enqueue",
    "enqueue_many",
    "enqueue_once",
    "job_state",
    "notify_workers",
    "request_outcome",
    "retry",
    "work",
]

_awa = Schema("awa")
enqueue = _awa.enqueue
enqueue_many = _awa.enqueue_many
enqueue_once = _awa.enqueue_once
counts = _awa.counts
notify_workers = _awa.notify_workers
cancel = _awa.cancel
retry = _awa.retry
request_outcome = _awa.request_outcome
job_state = _awa.job_state
