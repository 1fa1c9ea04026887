"""Checks that the release's worker runs a backlog that today's prunes have moved, once and in order."""

import os
from collections.abc import Iterator

from . import helpers
from .build import Tree, run
from .server import Database

# A moved backlog is in several slots, whose order differs from that of the jobs.
SLOTS = 16
MOVES = 5
JOBS_PER_SLOT = int(os.environ.get("AWA_COMPAT_BACKLOG", "20000")) // SLOTS
APPEND = f"""
insert into awa.ready_entries (ready_slot, ready_generation, lane_id, kind, args, max_attempts)
select s.current_slot, s.generation, l.lane_id, 'k', '{{}}', 25
  from awa.queue_ring_state s, awa.queue_lanes l, generate_series(1, {JOBS_PER_SLOT})
 where l.queue = 'default' and l.priority = 2
"""


def check(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    database = server.install(new.binary())
    for slot in range(SLOTS):
        if slot > 0:
            database.awa(new.binary(), "rotate")
        database.sql(APPEND)
    for _ in range(MOVES):
        database.awa(new.binary(), "prune")
        database.awa(new.binary(), "rotate")

    worker = helpers.tools(old)["backlog"]
    started, unordered = map(int, run(worker, env=database.env).split())
    if started != SLOTS * JOBS_PER_SLOT or unordered:
        yield f"{started} of {SLOTS * JOBS_PER_SLOT} jobs started, {unordered} of them out of order"
