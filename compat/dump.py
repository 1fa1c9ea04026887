"""Writes a fixture with a release's binary: `.ci/compat --dump COMMIT BINARY`. Needs `pg_dump`."""

import gzip
import json
import re
from pathlib import Path

from .build import run
from .server import Database
from .upgrades import FIXTURES, populate, snapshot


def write(commit: str, binary: Path, database: Database) -> None:
    populate(binary, database)
    dump = run("pg_dump", "--no-owner", "--inserts", "--rows-per-insert=100", database.url)
    # Drop psql's commands and a setting that older servers lack, so that any client can load the file.
    dump = re.sub(r"^(\\(un)?restrict|SET transaction_timeout) .*\n", "", dump, flags=re.MULTILINE)
    FIXTURES.mkdir(exist_ok=True)
    (FIXTURES / f"{commit}.sql.gz").write_bytes(gzip.compress(dump.encode(), mtime=0))
    (FIXTURES / f"{commit}.json").write_text(json.dumps(snapshot(binary, database), indent=1) + "\n")
