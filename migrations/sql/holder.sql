-- Columns: which session has the oldest transaction of those that hold a lock in the schema, and what ends it. No row:
-- there is none by now.
--
-- A role that cannot see the age of other roles' transactions instead waits, and considers those that are still open.
with earlier as materialized (
  select array(select distinct l.virtualtransaction from pg_catalog.pg_locks l) as transactions,
         pg_catalog.pg_sleep(case when pg_catalog.pg_has_role('pg_read_all_stats', 'usage') then 0 else 2 end)
)
select pg_catalog.format(case a.wait_event when 'SyncRep' then
                           'process %s (role %s, application "%s") is waiting for the synchronous standby: restore the standby'
                         else
                         'process %s (role %s, application "%s") has had a transaction open for %s s that uses %s: end it, or run '
                         '`select pg_terminate_backend(%1$s) from pg_locks where pid = %1$s and virtualxid = %6$L` '
                         'as that role or as a member of pg_signal_backend'
                         || case when a.state is null and pg_catalog.current_setting('synchronous_standby_names') <> ''
                                 then '; but leave it alone if its wait event is SyncRep' else '' end end,
                         a.pid, coalesce(a.usename::text, 'unknown'), coalesce(a.application_name, ''),
                         coalesce(pg_catalog.floor(extract(epoch from pg_catalog.clock_timestamp() - a.xact_start))::text, 'at least 2'),
                         c.relname, l.virtualtransaction)
  from earlier e
 -- The offset keeps this read after the wait.
 cross join lateral (select * from pg_catalog.pg_locks l where l.virtualtransaction = any (e.transactions) offset 0) as l
  join pg_catalog.pg_class c on c.oid = l.relation
  join pg_catalog.pg_stat_activity a on a.pid = l.pid
 where l.locktype = 'relation' and l.granted and l.mode <> 'SIReadLock' and l.pid <> pg_catalog.pg_backend_pid()
   and l.database = (select d.oid from pg_catalog.pg_database d where d.datname = pg_catalog.current_database())
   and c.relnamespace = pg_catalog.to_regnamespace({schema_literal})
 order by a.xact_start, c.relname = 'ready_entries' desc, c.relname
 limit 1
