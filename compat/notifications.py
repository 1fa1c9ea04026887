"""Checks that today's `awa.enqueue` wakes the release's worker.

A poll would also find a job, so this records the notification and repeats it to a worker whose queue is empty.
Only a notification makes a worker claim from an empty lane, and the claim shows because the lane is locked.
"""

from collections.abc import Iterator
from contextlib import AbstractContextManager

import psycopg

from .build import Tree
from .server import Database, background, wait_until

LISTENING = """
select query from pg_stat_activity
 where datname = current_database() and usename <> current_user and state = 'idle' and query like 'listen %'
"""
# The upper half of a lane's lock is a hash of the schema's name.
LOCK_LANE = """
select pg_advisory_lock((141041760::bigint << 32) | lane_id) from (select distinct lane_id from awa.terminal_jobs) as lanes
"""
WAITING = "select pid from pg_stat_activity where datname = current_database() and wait_event = 'advisory'"


def check(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    owner = server.install(old.binary(), restricted=True)
    roles = owner.create_roles(old.binary())
    owner.awa(new.binary(), "migrate")

    def worker() -> AbstractContextManager[object]:
        return background(old.binary(), "work", "default", "--exec", "true", env=roles.maintainer.env)

    with psycopg.connect(owner.url, autocommit=True) as connection:
        received: list[psycopg.Notify] = []
        connection.add_notify_handler(received.append)

        def receives_all() -> bool:
            connection.execute("select")
            return any(notification.channel == "last" for notification in received)

        with worker():
            (listening,) = wait_until("the worker listens", lambda: owner.sql(LISTENING))
            connection.execute(f"{listening['query']}; listen last".encode())
            producer = roles.producer.value("select pg_backend_pid() from awa.enqueue('default', 'k')")
            # Notifications arrive in the order of their commits.
            owner.sql("notify last")
            wait_until("the notifications have arrived", receives_all)
            wait_until("the job is completed", lambda: owner.value("select completed from awa.counts('default')") == 1)
        sent = [notification for notification in received if notification.pid == producer]
        if not sent:
            yield "awa.enqueue sent nothing on the worker's channel"
            return

        wait_until("the worker has disconnected", lambda: not owner.sql(LISTENING))
        connection.execute(LOCK_LANE)
        with worker():
            wait_until("the second worker listens", lambda: owner.sql(LISTENING))
            if owner.sql(WAITING):
                yield "the worker claims without a notification, so this check shows nothing"
            for notification in sent:
                connection.execute("select pg_notify(%s, %s)", [notification.channel, notification.payload])
            wait_until(f"{sent} makes the worker claim", lambda: owner.sql(WAITING))
            connection.execute("select pg_advisory_unlock_all()")
