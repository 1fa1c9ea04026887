"""Passes one workflow back and forth between the release and today's worker, and finishes it while both are running."""

import json
from collections.abc import Iterator

from .build import Tree
from .scenarios.jobs import live, task
from .scenarios.workers import effect_changes, working
from .server import Database, wait_until


def run_leg(database: Database, leg: int) -> None:
    """Let the relay continue, and wait until it is suspended again."""
    if leg > 0:
        database.sql(f"select awa.signal_at('relay/go{leg - 1}', '7')")
    has_signal = f"select count(*) from awa.promises where address = 'relay/go{leg}'"
    wait_until(f"leg {leg} has run", lambda: database.value(has_signal) and live(database) == {"relay": "waiting_external"})


def check(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    database, printed = server.install(new.binary()), []
    database.awa(new.binary(), "declare-queue", "flows")
    database.awa(new.binary(), "track", stdin=json.dumps(task("relay", "relay")))
    for leg, tree in enumerate([old, new, old]):
        with working(tree, database, "children", ["flows"]) as lines:
            run_leg(database, leg)
        printed += lines
    with (
        working(old, database, "children", ["flows"]) as by_old,
        working(new, database, "children", ["flows"]) as by_new,
    ):
        wait_until("both workers have started", lambda: database.value("select count(*) from awa.workers") >= 2)
        run_leg(database, 3)
        database.awa(new.binary(), "signal", "--address", "relay/go3", "7")
        wait_until("the relay has finished", lambda: not live(database))
    legs = [line for leg in range(4) for line in (f"relay: fail{leg}", f"relay: undo{leg}", f"relay/child{leg}: done")]
    yield from effect_changes(printed + by_old + by_new, [*legs, "relay: done"])
