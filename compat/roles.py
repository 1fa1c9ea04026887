"""Uses the roles that the release has granted on today's schema, with both binaries and no new grants."""

from collections.abc import Iterator

from .build import Tree
from .scenarios.jobs import listed, prune
from .server import Database


def check(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    owner = server.install(old.binary(), restricted=True)
    producer, worker, maintainer, reader = owner.create_roles(old.binary())
    owner.awa(new.binary(), "migrate")

    for queue, binary, flags in [("old", old.binary(), []), ("new", new.binary(), ["--completed-retention-s=0"])]:
        worker.awa(binary, "declare-queue", queue)
        for role in (worker, maintainer):
            producer.awa(binary, "enqueue", "--queue", queue, stdin='{"kind": "ok", "key": "k"}\n{"kind": "bad"}')
            producer.sql(f"select awa.enqueue('{queue}', 'ok'), awa.enqueue_job('{queue}', 'ok', key => 'sql')")
            role.awa(binary, "work", queue, "--drain", "--exec", 'test "$AWA_KIND" = ok || exit 198')
        worker.awa(binary, "discard", "--queue", queue, "--limit", "1")
        prune(binary, maintainer, *flags)
        counts = reader.sql(f"select completed, pruned_other, failed from awa.counts('{queue}')")
        if counts != [{"completed": 0, "pruned_other": 6, "failed": 1}] or not listed(binary, reader, "failed"):
            yield f"the {queue} binary left these counts under the release's roles: {counts}"
