-- The locks that other transactions hold on the installation's tables and their parts, as `holders`, after WITH.
-- A prepared transaction has a gid and no process id. Every role can recognise a vacuum: an autovacuum has no role.
locks as materialized (
  select l.* from pg_locks l where l.granted and l.mode <> 'SIReadLock' and l.pid is distinct from pg_backend_pid()
), parts as materialized (
  select c.relname, part.oid
    from pg_class c
   cross join lateral {table_parts}
   where c.relnamespace = to_regnamespace(quote_ident({schema_name})) and c.relkind not in ('i', 'I')
), holders as (
  select t.relname, l.mode, l.pid, l.virtualtransaction, a.usename, a.application_name, a.xact_start, a.wait_event,
         l.mode <> 'AccessExclusiveLock' and a.pid is not null
           and (a.usesysid is null or l.pid in (select v.pid from pg_stat_progress_vacuum v)) as is_vacuum,
         (select min(p.gid)
            from locks x
            join pg_prepared_xacts p on p.transaction = x.transactionid
           where l.pid is null and x.virtualtransaction = l.virtualtransaction) as gid
    from locks l
    join parts t on t.oid = l.relation
    left join pg_stat_activity a on a.pid = l.pid
   where l.locktype = 'relation' and l.database = (select d.oid from pg_database d where d.datname = current_database())
)
