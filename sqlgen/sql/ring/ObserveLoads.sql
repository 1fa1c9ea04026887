-- Measures the contents of each slot of the queue ring, by slot.
--
-- has_droppable: whether the slot has any row other than failures inside the floor and the deltas
-- that count them. In a slot that holds only retryable history, up to 64 blocks spread evenly over
-- it are sampled, so that 100,000 retained failures are not read again at each observation. This is
-- exact up to 64 blocks; in larger slots it is true at the latest when one row in 64 is past the
-- floor.
--
-- newest_fact_at: exact for the compact successes of a sealed slot. For retryable history only the last 16 blocks are
-- read: a child table that is emptied only by TRUNCATE has its newest rows there.
--
-- The open slot has no summaries, so its compact successes are estimated from their last 64 blocks.
--
-- If an index begins with the slot, ORDER BY keeps a probe from gathering all its rows first.
--
-- dead_bytes: for ready rows and history, the child table's size times its share of dead rows, by the server's statistics. Rows
-- of an insert that was rolled back count as dead, and TRUNCATE resets the count to 0.
--
-- @param $cutoff timestamptz: NULL when the floor is off.
-- @return slot int, bytes bigint: of its children with indexes.
-- @return has_droppable boolean
-- @return droppable_hint bigint, carried_hint bigint: from the terminal counters, not from the rows.
-- @return dead_bytes bigint, newest_fact_at timestamptz: the time may be NULL.
select s.slot, size.bytes,
       dead.found or coalesce((
         select true
           from (select size.done_blocks as blocks, least(size.done_blocks, 64) as looks) as b
          cross join lateral generate_series(0, b.looks - 1) as look
          cross join lateral (
            select true
              from {schema}.done_entries d
             where d.ready_slot = s.slot
               and d.ctid >= format('(%s,0)', look * b.blocks / b.looks)::tid
               and d.ctid < format('(%s,0)', look * b.blocks / b.looks + 1)::tid
               and not {is_carried}
             limit 1) as due
          limit 1), false) as has_droppable,
       (coalesce(compact.n, sample.n, 0) + coalesce(facts.other, 0))::bigint as droppable_hint,
       coalesce(facts.failed, 0)::bigint as carried_hint,
       size.dead_bytes,
       greatest(compact.newest, sample.newest, late.newest) as newest_fact_at
  from {schema}.queue_ring_slots s
 cross join lateral (
   select coalesce(
     (select true from {schema}.ready_entries r where r.ready_slot = s.slot limit 1),
     (select true from {schema}.ready_tombstones t where t.ready_slot = s.slot
       order by t.lane_id, t.lane_seq limit 1),
     (select true from {schema}.ready_claim_attempt_batches e where e.ready_slot = s.slot limit 1),
     (select true from {schema}.receipt_completion_batches b where b.ready_slot = s.slot limit 1),
     (select true from {schema}.receipt_completion_tombstones t where t.ready_slot = s.slot
       order by t.lane_id, t.lane_seq limit 1),
     false) as found
   offset 0) as dead
 cross join lateral (
   select sum(pg_total_relation_size(c.child))::bigint as bytes,
          coalesce(max(pg_relation_size(c.child)) filter (where c.name = 'done_entries'), 0)
            / current_setting('block_size')::bigint as done_blocks,
          coalesce(max(pg_relation_size(c.child)) filter (where c.name = 'receipt_completion_batches'), 0)
            / current_setting('block_size')::bigint as compact_blocks,
          coalesce(sum(trunc(pg_total_relation_size(c.child)::numeric * pg_stat_get_dead_tuples(c.child)
                             / nullif(pg_stat_get_dead_tuples(c.child) + pg_stat_get_live_tuples(c.child), 0)))
                     filter (where c.name in ('ready_entries', 'done_entries')), 0)::bigint as dead_bytes
     from (select t.name, to_regclass(format('%I.%I', {schema_name}, t.name || '_' || s.slot)) as child
             from (values {tables}) as t (name)) as c) as size
 cross join lateral (
   select sum(b.completed_count) * greatest(size.compact_blocks, 64) / 64 as n, max(b.finalized_at) as newest
     from {schema}.receipt_completion_batches b
    where s.state = 'open' and b.ready_slot = s.slot
      and b.ctid >= format('(%s,0)', greatest(size.compact_blocks - 64, 0))::tid) as sample
 cross join lateral (
   select max(d.finalized_at) as newest
     from {schema}.done_entries d
    where d.ready_slot = s.slot
      and d.ctid >= format('(%s,0)', greatest(size.done_blocks - 16, 0))::tid) as late
  left join (
   with {summarized_slots},
   {claimed_pairs},
   {completions}
   select c.slot, sum(c.n) as n, max(c.newest_at) as newest
     from completions c
    where c.slot <> all (array(select o.slot from {schema}.queue_ring_slots o where o.{heap_scan} and o.state = 'open'))
    group by c.slot) as compact on compact.slot = s.slot
  left join (
   select f.ready_slot, sum(f.n) filter (where f.state = 'failed') as failed,
          sum(f.n) filter (where f.state <> 'failed') as other
     from (select c.ready_slot, c.state, c.delta as n from {schema}.queue_terminal_count_deltas c
            union all
           select c.ready_slot, c.state, c.count from {schema}.queue_terminal_live_counts c) as f
    group by f.ready_slot) as facts on facts.ready_slot = s.slot
 order by s.slot
