-- Columns: which session has the oldest transaction of those that hold a lock in the schema, and what ends it. No row:
-- there is none by now.
select pg_catalog.format('process %s (role %s, application "%s") has had a transaction open for %s s that uses %s: end it, or run '
                         '`select pg_terminate_backend(%1$s) from pg_locks where pid = %1$s and virtualxid = %6$L`',
                         a.pid, coalesce(a.usename::text, 'unknown'), coalesce(a.application_name, ''),
                         pg_catalog.floor(coalesce(extract(epoch from pg_catalog.clock_timestamp() - a.xact_start), 0)),
                         c.relname, l.virtualtransaction)
  from pg_catalog.pg_locks l
  join pg_catalog.pg_class c on c.oid = l.relation
  join pg_catalog.pg_stat_activity a on a.pid = l.pid
 where l.locktype = 'relation' and l.granted and l.pid <> pg_catalog.pg_backend_pid()
   and l.database = (select d.oid from pg_catalog.pg_database d where d.datname = pg_catalog.current_database())
   and c.relnamespace = pg_catalog.to_regnamespace({schema_literal})
 order by a.xact_start, c.relname = 'ready_entries' desc, c.relname
 limit 1
