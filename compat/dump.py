"""Stores the release's databases: `.ci/compat --dump`. Needs `pg_dump`."""

import gzip
import json
import re

from .build import Failed, Tree, run
from .server import Database
from .stored import COMMITS, DUMPS, Dump


def write_missing(release: Tree, server: Database) -> None:
    """Store each of the release's databases that has no file yet. A stored database never changes."""
    for dump in DUMPS:
        if COMMITS[dump.version] == release.name and not dump.script.exists():
            write(dump, release, server)
            print(f"{dump.name} stored", flush=True)


def write(dump: Dump, release: Tree, server: Database) -> None:
    if dump.scenario.populate is None:
        raise Failed(f"{release.name} cannot store the scenario {dump.kind}")
    database = server.create()
    database.awa(release.binary(), "migrate")
    dump.scenario.populate(release, database)
    if missing := list(dump.missing_forms(database)):
        raise Failed(f"{dump.name}: {', '.join(missing)}")
    record = dump.scenario.snapshot(release.binary(), database)
    script = run("pg_dump", "--no-owner", "--inserts", "--rows-per-insert=100", database.url)
    # Drop psql's commands and a setting that older servers lack, so that any client can load the file.
    script = re.sub(r"^(\\(un)?restrict|SET transaction_timeout) .*\n", "", script, flags=re.MULTILINE)
    dump.record.write_text(json.dumps(record, indent=1) + "\n")
    dump.script.write_bytes(gzip.compress(script.encode(), mtime=0))
