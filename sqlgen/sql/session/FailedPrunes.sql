-- Compares the oldest sealed slot of the job ring with the rows that rolled-back prunes have left in newer slots. By the
-- server's statistics, those are the dead rows that no update or delete explains. The counts of updates and deletes
-- survive TRUNCATE, so the estimate errs on the low side.
--
-- The size functions take locks, which VACUUM FULL or REINDEX may hold for long.
--
-- One row if the slot has history that a prune may carry. Columns: the slot; its bytes; the bytes left behind; the bytes of
-- live history in newer slots.
set local lock_timeout = '100ms';
select o.slot, pg_total_relation_size(own.ready) + pg_total_relation_size(own.done), newer.left_behind, newer.live
  from (select slot, generation from {schema}.queue_ring_slots where state = 'sealed' order by generation limit 1) as o
 cross join lateral (
   select to_regclass(format('%I.%I', {schema_name}, 'ready_entries_' || o.slot)),
          to_regclass(format('%I.%I', {schema_name}, 'done_entries_' || o.slot))) as own (ready, done)
 cross join lateral (
   select coalesce(sum(trunc(n.bytes * greatest(n.dead - n.changed, 0) / nullif(n.dead + n.live, 0))), 0)::bigint,
          coalesce(sum(trunc(n.bytes * n.live / nullif(n.dead + n.live, 0))), 0)::bigint
     from {schema}.queue_ring_slots s
    cross join to_regclass(format('%I.%I', {schema_name}, 'done_entries_' || s.slot)) as c (done)
    cross join lateral (
      select pg_total_relation_size(c.done)::numeric, pg_stat_get_dead_tuples(c.done), pg_stat_get_live_tuples(c.done),
             pg_stat_get_tuples_deleted(c.done) + pg_stat_get_tuples_updated(c.done)) as n (bytes, dead, live, changed)
    where s.generation > o.generation) as newer (left_behind, live)
 where pg_relation_size(own.done) > 0
