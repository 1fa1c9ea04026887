-- Measures the contents of each slot of dead letters, by slot. All of them are kept until the newest is past its retention,
-- so they count as carried. A slot whose jobs were all retried still takes space, and is emptied as the others. The newest is looked for in the last 16 blocks, where a table that only TRUNCATE empties has it.
--
-- @return {ObserveLoads}
select s.slot, size.bytes,
       size.done_blocks > 0 as has_droppable,
       0::bigint as droppable_hint, coalesce(facts.n, 0)::bigint as carried_hint, 0::bigint as dead_bytes,
       late.newest as newest_fact_at
  from {schema}.{ring}_ring_slots s
 cross join lateral (
   select sum(pg_total_relation_size(c.child))::bigint as bytes,
          coalesce(max(pg_relation_size(c.child)) filter (where c.name = 'done_entries'), 0)
            / current_setting('block_size')::bigint as done_blocks
     from (select t.name, to_regclass(format('%I.%I', {schema_name}, t.name || '_' || s.slot)) as child
             from (values {tables}) as t (name)) as c) as size
 cross join lateral (
   select max(d.finalized_at) as newest
     from {schema}.done_entries d
    where d.ready_slot = s.slot
      and d.ctid >= format('(%s,0)', greatest(size.done_blocks - 16, 0))::tid) as late
  left join (
   select f.ready_slot, sum(f.n) as n
     from (select d.ready_slot, d.delta as n from {schema}.queue_terminal_count_deltas d
            union all
           select c.ready_slot, c.count from {schema}.queue_terminal_live_counts c) as f
    group by f.ready_slot) as facts on facts.ready_slot = s.slot
 order by s.slot
