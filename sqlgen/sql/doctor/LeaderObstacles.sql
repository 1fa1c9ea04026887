-- Looks for what keeps running workers from leading: a session that has locked the lease, and a connected role that may run
-- jobs but may not take the lease. Both are NULL if there is none.
select (select min(k.pid)
          from {schema}.leadership l
          join pg_locks k on k.locktype = 'transactionid' and k.transactionid = l.xmax and k.granted) as locker,
       (select min(a.usename::text)
          from pg_stat_activity a
         where a.datname = current_database() and a.pid <> pg_backend_pid()
           and has_table_privilege(a.usesysid, format('%I.workers', {schema_name}), 'insert')
           and not (has_table_privilege(a.usesysid, format('%I.leadership', {schema_name}), 'insert')
                    and has_table_privilege(a.usesysid, format('%I.leadership', {schema_name}), 'update'))) as role
