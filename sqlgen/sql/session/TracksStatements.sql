-- One boolean: whether PgBouncer tracks prepared statements, as it can from version 1.21. Must be prepared by name, which
-- PgBouncer then replaces with its own.
select coalesce(pg_catalog.bool_and(pg_catalog.starts_with(s.name, 'PGBOUNCER_')), false)
  from pg_catalog.pg_prepared_statements s
 where s.statement operator(pg_catalog.=) pg_catalog.current_query()
