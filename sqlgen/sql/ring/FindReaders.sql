-- Finds the sessions and standbys that a TRUNCATE could harm. Every column that it reads is visible to roles without
-- pg_read_all_stats.
--
-- A dump counts from the moment it connects. A standby's feedback is stored in its replication slot if it has one, and
-- otherwise in its WAL sender; logical WAL senders belong to a database and don't count. Feedback has 32 bits, and gets
-- the epoch that puts it closest to this snapshot.
--
-- @return hold bigint, dump bigint: process ids, or NULL.
-- @return dump_has_locks boolean
-- @return standby text, standby_xmin bigint: or NULL.
-- @return has_state boolean
with sessions as materialized (
  select a.pid, a.datname, a.application_name, a.backend_xmin from pg_stat_activity a
), feedback as (
  select s.application_name as name, f.xmin::text::bigint as xmin
    from pg_stat_get_wal_senders() w
    join sessions s on s.pid = w.pid and s.datname is null
    left join pg_replication_slots r on r.active_pid = w.pid
   cross join lateral (values (s.backend_xmin), (r.xmin)) as f (xmin)
   where f.xmin is not null
), oldest as (
  select f.name, own.xmax - (((own.xmax - f.xmin + 2147483648) & 4294967295) - 2147483648) as xmin
    from feedback f
   cross join (select pg_snapshot_xmax(pg_current_snapshot())::text::bigint) as own (xmax)
   order by 2, 1
   limit 1
), backups as materialized (
  select s.pid::bigint, starts_with(s.application_name, 'pg_dump') as is_dump,
         exists (select from pg_locks l
                  where l.pid = s.pid and l.granted
                    and l.relation = to_regclass(format('%I.ready_entries', {schema_name}))) as has_locks
    from sessions s
   where s.datname = current_database()
     and (s.application_name = 'awa hold-pruning' or starts_with(s.application_name, 'pg_dump'))
)
select (select min(b.pid) from backups b where b.has_locks and not b.is_dump) as hold,
       (select b.pid from backups b where b.is_dump order by b.has_locks desc, b.pid limit 1) as dump,
       exists (select from backups b where b.is_dump and b.has_locks) as dump_has_locks,
       (select o.name from oldest o) as standby,
       (select o.xmin from oldest o) as standby_xmin,
       exists (select from {schema}.prune_yields) as has_state
