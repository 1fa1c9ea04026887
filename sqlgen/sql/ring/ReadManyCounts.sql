-- Reads the exact counts of several queues as ReadCounts.sql does for one, but reads each table only once. Tables come
-- in the same order. Rows are combined by grouping and by FULL joins, which PostgreSQL can only hash or merge: it would
-- choose nested loops for tables that were analysed while empty.
--
-- @param $queues text[]
-- @return queue text, {ReadCounts}: by queue. A queue that was never declared has no row.
with named as materialized (
  select q.queue
    from (select distinct n.queue collate "C" as queue from unnest($queues::text[]) as n (queue)) as n
   cross join lateral (select q.queue from {schema}.queues q where q.queue = n.queue offset 0) as q
),
lanes as materialized (
  select l.lane_id, n.queue
    from named n
   cross join lateral (select l.lane_id from {schema}.queue_lanes l where l.queue = n.queue offset 0) as l
),
{unclaimed_of_many},
available as materialized (
  select s.lane_id, found.n
    from stretches s
   cross join lateral (
     select count(*) as n
       from {schema}.ready_entries r
      where r.ready_slot = s.ready_slot and r.lane_id = s.lane_id
        and r.lane_seq >= s.lo and r.lane_seq < s.hi
        and not s.positions @> r.lane_seq) as found
),
{summarized_slots},
pairs as (select s.slot, s.generation, o.lane_id from occupied o full join summarized_slots s using (slot)
           where coalesce(o.slot = s.slot, false)),
{completions},
-- Tables are grouped before other lanes are filtered out: the planner would expect few rows of the filter, and sort them.
compact as materialized (
  select c.lane_id, sum(c.n) as n from completions c group by c.lane_id
),
hidden as materialized (
  select t.lane_id, count(*) as n
    from {schema}.receipt_completion_tombstones t
   where t.{heap_scan}
   group by t.lane_id
),
trust as materialized (
  select coalesce((select trusted from {schema}.terminal_count_trust where {heap_scan}), false) as trusted
),
general as materialized (
  select f.lane_id, f.state, sum(f.n)::bigint as n
    from (select d.lane_id, d.state, 1 as n
            from {schema}.done_entries d
           where d.{heap_scan} and not (select trusted from trust)
           union all
          select d.lane_id, d.state, d.delta
            from {schema}.queue_terminal_count_deltas d
           where d.{heap_scan} and (select trusted from trust)
           union all
          select c.lane_id, c.state, c.count
            from {schema}.queue_terminal_live_counts c
           where c.{heap_scan} and (select trusted from trust)) as f
   where f.state in ('completed', 'failed', 'cancelled')
   group by f.lane_id, f.state
),
-- Open receipts, as in leaf/open_of_lanes.sql but by lane.
claims (lane_id, batch_id, receipts) as materialized (
  select b.lane_id, b.batch_id, int8range(b.batch_id, b.batch_id + b.n)
    from {schema}.lease_claim_batches b
   where b.{heap_scan} and b.{in_lanes}
   union all
  select c.lane_id, {batch_of_receipt}, int8range(c.receipt_id, c.receipt_id, '[]')
    from {schema}.lease_claims c
   where c.{heap_scan} and c.{in_lanes}
),
{closures},
partly as materialized (
  select c.lane_id, c.batch_id, c.receipts
    from claims c
    full join closures x on x.batch_id = c.batch_id and x.receipts @> c.receipts
   where x.batch_id is null
),
closed as materialized (
  select p.lane_id, r as receipts
    from closures x
    full join partly p on p.batch_id = x.batch_id and x.receipts && p.receipts
   cross join lateral unnest(x.receipts) as r
   where coalesce(p.batch_id = x.batch_id, false) and exists (select from partly)
),
waiting as materialized (
  select l.lane_id, int8range(l.receipt_id, l.receipt_id, '[]') as receipts
    from {schema}.leases l
   where l.{heap_scan} and l.{in_lanes} and l.state = 'waiting_external'
),
running as materialized (
  select o.lane_id, upper(r) - lower(r) as n
    from (select f.lane_id,
                 range_agg(f.receipts) filter (where f.is_issued)
                 - coalesce(range_agg(f.receipts) filter (where not f.is_issued), '{}') as receipts
            from (select lane_id, receipts, true as is_issued from partly
                   union all
                  select lane_id, receipts, false from closed
                   union all
                  select lane_id, receipts, false from waiting) as f
           group by f.lane_id) as o
   cross join lateral unnest(o.receipts) as r
),
deferred as materialized (
  select d.lane_id, case when d.flow_queue is null then d.state else 'available' end as state, count(*) as n,
         count(*) filter (where {is_suspended}) as suspended
    from {schema}.deferred_jobs d
   where d.{heap_scan}
   group by 1, 2
),
pruned as materialized (
  select r.lane_id, r.pruned_completed_count as other, r.pruned_failed_count as failed
    from {schema}.queue_terminal_rollups r
   where r.{heap_scan}
),
facts (lane_id, state, n) as (
  select lane_id, state, n from general
  union all select lane_id, state, n - suspended from deferred
  union all select lane_id, 'waiting_external', suspended from deferred
  union all select lane_id, 'available', n from available
  union all select lane_id, 'completed', n from compact
  union all select lane_id, 'completed', - n from hidden
  union all select lane_id, 'running', n from running
  union all select lane_id, 'waiting_external', 1 from waiting
  union all select lane_id, 'pruned_other', other from pruned
  union all select lane_id, 'pruned_failed', failed from pruned
)
select f.queue,
       coalesce(sum(f.n) filter (where f.state = 'available'), 0)::bigint as available,
       coalesce(sum(f.n) filter (where f.state = 'scheduled'), 0)::bigint as scheduled,
       coalesce(sum(f.n) filter (where f.state = 'retryable'), 0)::bigint as retryable,
       coalesce(sum(f.n) filter (where f.state = 'running'), 0)::bigint as running,
       coalesce(sum(f.n) filter (where f.state = 'waiting_external'), 0)::bigint as waiting_external,
       coalesce(sum(f.n) filter (where f.state = 'completed'), 0)::bigint as completed,
       coalesce(sum(f.n) filter (where f.state = 'failed'), 0)::bigint as failed,
       coalesce(sum(f.n) filter (where f.state = 'cancelled'), 0)::bigint as cancelled,
       coalesce(sum(f.n) filter (where f.state = 'pruned_other'), 0)::bigint as pruned_other,
       coalesce(sum(f.n) filter (where f.state = 'pruned_failed'), 0)::bigint as pruned_failed
  from (select l.queue, f.state, f.n from lanes l full join (select * from facts where {in_lanes}) as f on f.lane_id = l.lane_id
         union all
        select queue, null, null from named) as f
 group by f.queue
 order by f.queue collate "C"
