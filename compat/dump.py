"""Stores a release's databases: `.ci/compat --dump --release COMMIT`. Needs `pg_dump`."""

import gzip
import json
import re
from typing import Any

from . import children, tries, upgrades, workflows
from .build import V053, V057, V058, Tree, run
from .server import Database
from .upgrades import FIXTURES


def write(release: Tree, server: Database) -> None:
    database = server.create()
    upgrades.populate(release.binary(), database)
    store(release.name, database, upgrades.snapshot(release.binary(), database))
    for since, name, check in [(V053, "workflows", workflows), (V057, "children", children), (V058, "tries", tries)]:
        if release.is_since(since):
            database = server.create()
            check.populate(release, database)
            store(f"{release.name}-{name}", database, check.snapshot(release.binary(), database))


def store(name: str, database: Database, snapshot: Any) -> None:
    dump = run("pg_dump", "--no-owner", "--inserts", "--rows-per-insert=100", database.url)
    # Drop psql's commands and a setting that older servers lack, so that any client can load the file.
    dump = re.sub(r"^(\\(un)?restrict|SET transaction_timeout) .*\n", "", dump, flags=re.MULTILINE)
    FIXTURES.mkdir(exist_ok=True)
    (FIXTURES / f"{name}.sql.gz").write_bytes(gzip.compress(dump.encode(), mtime=0))
    (FIXTURES / f"{name}.json").write_text(json.dumps(snapshot, indent=1) + "\n")
