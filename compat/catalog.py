"""Compares the SQL functions, and the columns of the views and of `awa.workers`, that the release's reference shows."""

from collections.abc import Iterator, Sequence
from typing import Any

from .build import Failed, Tree
from .compare import Parameter, signature_changes
from .manual import Manual
from .server import Database

REFERENCE = "docs/reference/sql.md"
# The rest of the reference lists the functions that only Awa calls.
INTERNAL = "## Internal objects"
FUNCTIONS = """
select p.proname || ' returning ' || pg_get_function_result(p.oid) || coalesce(' (' || a.outputs || ')', '') as name, a.inputs,
       array[p.proname::text] as identifiers
  from pg_proc p,
       lateral (select json_agg(json_build_array(coalesce(parameter_name, '$' || ordinal_position), udt_name, parameter_default)
                                order by ordinal_position)
                         filter (where parameter_mode <> 'OUT') as inputs,
                       string_agg(parameter_name || ' ' || udt_name, ', ' order by ordinal_position)
                         filter (where parameter_mode <> 'IN') as outputs
                  from information_schema.parameters
                 where specific_name = p.proname || '_' || p.oid) as a
 where p.pronamespace = 'awa'::regnamespace
"""
COLUMNS = """
select format('column %s of %s: %s %s', ordinal_position, table_name, column_name, udt_name) as name, null as inputs,
       array[table_name::text, column_name::text] as identifiers
  from information_schema.columns join information_schema.tables using (table_schema, table_name)
 where table_schema = 'awa' and (table_type = 'VIEW' or table_name = 'workers')
"""


def objects(database: Database) -> list[Any]:
    return database.sql(FUNCTIONS) + database.sql(COLUMNS)


def signatures(rows: Sequence[Any]) -> dict[str, list[Parameter]]:
    return {row["name"]: [Parameter(*fields) for fields in row["inputs"] or []] for row in rows}


def compare(reference: str, old: Sequence[Any], new: Sequence[Any]) -> Iterator[str]:
    public, _, internal = reference.partition(INTERNAL)
    words = Manual([public]).words - Manual([internal]).words
    documented = [row for row in old if words.issuperset(row["identifiers"])]
    if not documented:
        raise Failed(f"{REFERENCE} names no function or column")
    return signature_changes(signatures(documented), signatures(new))


def check(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    reference = (old.root / REFERENCE).read_text()
    before = objects(server.install(old.binary()))
    for how, database in [("new", server.install(new.binary())), ("upgraded", server.install(old.binary(), new.binary()))]:
        yield from (f"{how} schema: {change}" for change in compare(reference, before, objects(database)))
