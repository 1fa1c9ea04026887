-- Columns: which session holds a lock of migrations (lock.sql, lock_installed.sql), and what ends it. No row: there is none
-- by now.
select pg_catalog.format(case a.wait_event when 'SyncRep' then
                           'process %s (role %s, application "%s") is waiting for the synchronous standby: restore the standby'
                         else
                         'process %s (role %s, application "%s") holds the lock of migrations: if it migrates nothing, run '
                         '`select pg_terminate_backend(%1$s) from pg_locks where pid = %1$s and granted and mode = %4$L '
                         'and coalesce(relation, objid) = %5$L`'
                         || case when a.state is null and pg_catalog.current_setting('synchronous_standby_names') <> ''
                                 then '; but leave it alone if its wait event is SyncRep' else '' end end,
                         l.pid, coalesce(a.usename::text, 'unknown'), coalesce(a.application_name, ''), l.mode,
                         coalesce(l.relation, l.objid))
  from pg_catalog.pg_locks l
  left join pg_catalog.pg_stat_activity a on a.pid = l.pid
 where l.granted and l.pid <> pg_catalog.pg_backend_pid()
   and l.database = (select d.oid from pg_catalog.pg_database d where d.datname = pg_catalog.current_database())
   and (l.locktype = 'advisory' and l.objsubid = 1
        and (l.classid::bigint << 32 | l.objid::bigint) = pg_catalog.hashtextextended('awa migrate ' || {schema_name}, 0)
        or l.locktype = 'relation' and l.relation = pg_catalog.to_regclass({table_literal})
        and l.mode not in ('AccessShareLock', 'RowShareLock'))
 limit 1
