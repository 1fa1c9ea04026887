"""Compares the names, types and labels of the metrics that the workers of the release and of today report."""

import re
from collections.abc import Iterator
from functools import partial

from . import helpers
from .build import Failed, Tree, run
from .server import Database, background, wait_until

# A leader reports the gauges of limits and groups only for such a queue.
LIMITED_QUEUE = """
select awa.set_limits('default', running => 1, rate => 1, per => '1 s', group_by => 'tenant');
select awa.pause_group('default', 'acme');
select awa.enqueue('default', 'k', '{"tenant": "acme"}') from generate_series(1, 100)
"""
# A leader's first report may precede its first look at some rings, so the probe waits for each.
RINGS = [f"awa_ring_bytes ring={ring}" for ring in ("queue", "lease", "claim", "dead_letter")]


def check(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    paths = [*old.root.glob("awa/src/**/measure.rs"), *old.root.glob("awa/src/**/measure/*.rs")]
    sources = "".join(path.read_text() for path in paths)
    names = set(re.findall(r'"(awa_\w+)"', sources))

    def reported(tree: Tree) -> set[str]:
        database = server.install(tree.binary())
        database.sql(LIMITED_QUEUE)
        with background(tree.binary(), "work", "default", "--exec", "true", env=database.env):
            groups = partial(database.awa, tree.binary(), "limit", "groups", "default")
            wait_until("the jobs are assigned to their group", lambda: [group["waiting"] for group in groups()] == [100])
        return set(run(helpers.tools(tree)["probe"], *names, *RINGS, env=database.env).splitlines())

    before = reported(old)
    if (differing := names ^ {line.split()[1] for line in before}) or not names:
        raise Failed(f"the release's sources and the output of probe.rs differ in these metrics: {sorted(differing)}")
    after = reported(new)
    yield from (f"no longer reported: {line}" for line in sorted(before - after))
