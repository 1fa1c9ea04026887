-- Looks for sessions of this database whose transaction has been open for {open_us} microseconds: vacuum keeps what they could still
-- see, and rollups wait. holds_slots: it has also locked tables of slots, which are not emptied meanwhile.
-- A commit that waits for a standby must not be terminated, so StandbyWaits.sql reports it instead.
select a.pid, a.usename::text as role, a.application_name as application, a.state,
       (extract(epoch from a.xact_start) * 1000000)::bigint as since_us,
       exists (select
                 from pg_locks l
                 join pg_class c on c.oid = l.relation
                where l.pid = a.pid and l.granted and l.locktype = 'relation'
                  and l.database = (select d.oid from pg_database d where d.datname = current_database())
                  and c.relnamespace = to_regnamespace(quote_ident({schema_name}))
                  and c.relname ~ '_[0-9]+$') as holds_slots
  from pg_stat_activity a
 where a.datname = current_database() and a.pid <> pg_backend_pid() and a.usesysid is not null and a.leader_pid is null
   and a.backend_type = 'client backend' and a.wait_event is distinct from 'SyncRep'
   and (a.backend_xmin is not null or a.backend_xid is not null or a.state like 'idle in transaction%')
   and clock_timestamp() - a.xact_start >= interval '0.000001 s' * {open_us}
 order by a.xact_start
 limit 20
