"""Checks that single jobs run exactly once while the release's worker and two of today's compete for them.

Some transactions commit long after later ones, and the ring rotates meanwhile. A wrong bound in one worker's search would end up
in its evidence, and hide those jobs from all workers.
"""

import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import psycopg

from .build import Tree
from .server import Database, background, wait_until

QUEUES = ("a", "b", "c")
JOBS = 300
ENQUEUE = "select awa.enqueue(%s, 'k', to_jsonb(%s::int))"
HANDLER = 'echo "$(cat)" >>"$LOG"'


def check(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    database = server.install(new.binary())
    for queue in QUEUES:
        database.awa(new.binary(), "declare-queue", queue)

    with tempfile.NamedTemporaryFile("r") as file:
        log = Path(file.name)
        env = {**database.env, "LOG": str(log)}
        with ExitStack() as stack:
            for tree in (old, new, new):
                arguments = ("work", *QUEUES, "--concurrency", "8", "--exec", HANDLER)
                stack.enter_context(background(tree.binary(), *arguments, env=env))
            wait_until("all workers have started", lambda: database.value("select count(*) from awa.workers") == 3)
            with psycopg.connect(database.url, autocommit=True) as prompt, psycopg.connect(database.url) as late:
                for n in range(JOBS):
                    (late if n % 10 == 0 else prompt).execute(ENQUEUE, [QUEUES[n % len(QUEUES)], n])
                    if n % 80 == 75:
                        late.commit()
                    if n == JOBS // 2:
                        database.awa(new.binary(), "rotate")
                    time.sleep(0.01)
            wait_until("every job has run", lambda: len(set(log.read_text().split())) == JOBS)
        ran = sorted(map(int, log.read_text().split()))
    if ran != list(range(JOBS)):
        yield f"not every job ran once: {ran}"
