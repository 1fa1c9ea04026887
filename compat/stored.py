"""Migrates the stored databases of every release, compares them with their records, and runs their jobs."""

import gzip
import json
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from .build import HERE, ROOT, Failed, Tree, run
from .compare import json_changes, without_internal_times
from .scenarios import abandoned, children, deploys, doubt, features, plain, repairs, retried, tries, workflows
from .scenarios.scenario import Scenario
from .server import Database, Roles

DIRECTORY = HERE / "databases"
CATALOG = ROOT / "awa/tests/it/schema/catalog.sql"
# The commit of each release, by its schema version.
COMMITS = {33: "3714838", 44: "618e84e", 53: "8e84b8cb", 57: "426c7c98", 58: "111a2939", 63: "281d6d13"}
SCENARIOS = {
    "plain": plain.SCENARIO,
    "features": features.SCENARIO,
    "workflows": workflows.SCENARIO,
    "retried": retried.SCENARIO,
    "children": children.SCENARIO,
    "abandoned": abandoned.SCENARIO,
    "doubt": doubt.SCENARIO,
    "tries": tries.SCENARIO,
    "deploys": deploys.SCENARIO,
    "repairs": repairs.SCENARIO,
}


@dataclass(frozen=True)
class Dump:
    """One release's stored database of one kind."""

    version: int
    kind: str

    @property
    def name(self) -> str:
        return COMMITS[self.version] if self.kind == "plain" else f"{COMMITS[self.version]}-{self.kind}"

    @property
    def scenario(self) -> Scenario:
        return SCENARIOS[self.kind]

    @property
    def script(self) -> Path:
        return DIRECTORY / f"{self.name}.sql.gz"

    @property
    def record(self) -> Path:
        return DIRECTORY / f"{self.name}.json"

    def restore(self, server: Database) -> Database:
        database = server.create()
        database.sql(gzip.decompress(self.script.read_bytes()).decode())
        return database

    def missing_forms(self, database: Database) -> Iterator[str]:
        """Report what a database that has not been migrated should hold, but doesn't."""
        if (version := database.value("select max(version) from awa.schema_migrations")) != self.version:
            yield f"the schema is v{version:03} instead of v{self.version:03}"
        for form in self.scenario.forms:
            applies = form.versions is None or self.version in form.versions
            if applies and not database.value(f"select exists ({form.query})"):
                yield f"the dump lacks {form.name}"

    def unconverted_forms(self, database: Database) -> Iterator[str]:
        """Report what the migration should have converted, but hasn't."""
        for form in self.scenario.forms:
            if form.is_converted and database.value(f"select exists ({form.query})"):
                yield f"the migration has left {form.name}"


DUMPS = [Dump(version, kind) for kind, scenario in SCENARIOS.items() for version in scenario.versions]


def require_listed_files() -> None:
    """Reject a file that no check would open."""
    listed = {path for dump in DUMPS for path in (dump.script, dump.record)}
    if unlisted := sorted(path.name for path in set(DIRECTORY.iterdir()) - listed):
        raise Failed(f"no scenario lists these files of {DIRECTORY}: {', '.join(unlisted)}")


def catalog(database: Database) -> set[str]:
    # A function with these privileges is the same as one with the default, and is restored that way.
    default = f" {{=X/{database.user},{database.user}=X/{database.user}}}"
    return {row["line"].replace(default, "") for row in database.sql(CATALOG.read_text())}


def migrate(dump: Dump, binary: Path, database: Database) -> Iterator[str]:
    """Migrate with `awa migrate`, and a copy with its script, and compare their catalogs."""
    scripted = database.copy()
    scripted.sql(run(binary, "migrate", "--sql", "--from", str(dump.version)))
    yield from dump.unconverted_forms(scripted)
    database.awa(binary, "migrate")
    yield from (f"the script differs from `migrate` in: {line}" for line in sorted(catalog(database) ^ catalog(scripted)))


def read_and_finish(dump: Dump, tree: Tree, roles: Roles) -> Iterator[str]:
    """Compare a migrated and accepted database with its record, and then run its jobs."""
    record = without_internal_times(json.loads(dump.record.read_text()))
    if dump.scenario.convert:
        dump.scenario.convert(record)
    found = dump.scenario.snapshot(tree.binary(), roles.reader)
    yield from json_changes(record, found, exact=True)
    yield from (f"job {id} appeared" for id in found["jobs"].keys() - record["jobs"].keys())
    yield from dump.scenario.finish(tree, roles, record)


def check(dump: Dump, new: Tree, server: Database) -> Iterator[str]:
    """Follow the documented upgrade with today's programs: migrate, apply the grants, and deploy."""
    database = dump.restore(server)
    yield from dump.missing_forms(database)
    yield from migrate(dump, new.binary(), database)
    yield from dump.unconverted_forms(database)
    roles = database.create_roles(new.binary())
    database.awa(new.binary(), "accept-copy")
    yield from read_and_finish(dump, new, roles)


def roll_out(dump: Dump, old: Tree, new: Tree, server: Database) -> Iterator[str]:
    """Let the programs of both releases each finish a copy, under the roles that the release granted before the migration."""
    original = dump.restore(server)
    granted = original.create_roles(old.binary())
    original.awa(new.binary(), "migrate")
    for tree in (new, old):
        owner = original.copy()
        owner.awa(new.binary(), "accept-copy")
        yield from (f"{dump.name} with {tree.name}: {problem}" for problem in read_and_finish(dump, tree, granted.on(owner)))


def check_rollout(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    dumps = [dump for dump in DUMPS if COMMITS[dump.version] == old.name]
    if not dumps:
        raise Failed(f"no scenario has a dump of {old.name}")
    for dump in dumps:
        yield from roll_out(dump, old, new, server)
