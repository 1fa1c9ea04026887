-- Finds the session that has held tables of the installation for longest: tables whose names end
-- with {tables}, in a mode of {modes}. Runs after a session has waited for such a table in vain.
-- A holder with the virtual transaction id {preferred} comes first.
--
-- Columns: process id; role; application; seconds since its transaction began, NULL where this role may not see it;
-- virtual transaction id.
-- The last column is whether its commit waits for a synchronous standby.
select l.pid, a.usename, a.application_name, floor(extract(epoch from clock_timestamp() - a.xact_start)), l.virtualtransaction,
       a.wait_event = 'SyncRep'
  from pg_locks l
  join pg_class c on c.oid = l.relation
  left join pg_stat_activity a on a.pid = l.pid
 where l.locktype = 'relation' and l.granted and l.pid <> pg_backend_pid()
   and l.database = (select d.oid from pg_database d where d.datname = current_database())
   and c.relnamespace = to_regnamespace(quote_ident({schema_name})) and c.relname like '%{tables}'
   and l.mode = any ('{modes}')
 order by l.virtualtransaction <> {preferred}, a.xact_start
 limit 1
