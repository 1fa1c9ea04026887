"""Compares the signatures of the SQL functions, and the columns of the views and of `awa.workers`."""

from collections.abc import Iterator

from .build import Tree
from .compare import Parameter, signature_changes
from .server import Database

FUNCTIONS = """
select p.proname || ' returning ' || pg_get_function_result(p.oid) || coalesce(' (' || a.outputs || ')', '') as name, a.inputs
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
select format('column %s of %s: %s %s', ordinal_position, table_name, column_name, udt_name) as name, null as inputs
  from information_schema.columns join information_schema.tables using (table_schema, table_name)
 where table_schema = 'awa' and (table_type = 'VIEW' or table_name = 'workers')
"""


def signatures(database: Database) -> dict[str, list[Parameter]]:
    rows = database.sql(FUNCTIONS) + database.sql(COLUMNS)
    return {row["name"]: [Parameter(*fields) for fields in row["inputs"] or []] for row in rows}


def check(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    before = signatures(server.install(old.binary()))
    for how, database in [("new", server.install(new.binary())), ("upgraded", server.install(old.binary(), new.binary()))]:
        yield from (f"{how} schema: {change}" for change in signature_changes(before, signatures(database)))
