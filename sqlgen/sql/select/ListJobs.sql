-- Lists a page of jobs in one state, by id, without their args (H40). One variant of the
-- statement for each way in which a state is stored. {order} is `desc` for the newest ids first.
--
-- Some conditions are always true (a batch's id is not negative, its count is at least 1): they
-- lower the planner's estimate, so that it doesn't compile the statement, which takes longer than
-- running it. Filters on retryable history stand in a CASE: as separate conditions they would make
-- the planner expect so few rows that it reads and sorts them all instead of walking down their
-- index (H40). Finding a rare state still means reading past the rows of the others.
--
-- SelectIds.sql embeds these statements, and so does SearchJobs.sql, with {with_args} true.
--
-- @param {unfit_waiting}, {fits_content}
-- @param $low bigint, $high bigint: exclusive bounds of the ids.
-- @param $limit bigint
-- @return {LoadJob}, has_key boolean, reason text: args and payload are NULL.

-- [available]
-- A job at its first position has that position as its id, so the page is read from the end of each
-- gap; jobs that moved are read from their own index, and parked jobs by lane.
with lanes as materialized (
  select l.lane_id
    from {schema}.queue_lanes l
   where ($queue::text is null or l.queue = $queue) and l.lane_id >= 0 and l.lane_id < 9223372036854775807
),
{unclaimed_of_many},
found as (
  select r.*
    from stretches s
   cross join lateral (
     select r.job_id, r.lane_id, r.kind, r.attempt, r.run_lease, r.max_attempts, r.run_at, r.created_at,
            coalesce(r.payload #>> '{errors,-1,detail}', r.payload #>> '{errors,-1,error}') as last_error, r.args, {with_args} and {has_key} as has_key, {reason} as reason
       from {schema}.ready_entries r
      where r.ready_slot = s.ready_slot and r.lane_id = s.lane_id
        and r.lane_seq >= greatest(s.lo, $low::bigint + 1) and r.lane_seq < least(s.hi, $high::bigint)
        and not s.positions @> r.lane_seq
        and r.moved_job_id is null and {unfit_waiting} is not true and {fits_content}
      order by r.lane_seq {order}
      limit $limit) as r
   union all
  select r.*
    from (select distinct o.slot from occupied o) as f
   cross join lateral (
     select r.job_id, r.lane_id, r.kind, r.attempt, r.run_lease, r.max_attempts, r.run_at, r.created_at,
            coalesce(r.payload #>> '{errors,-1,detail}', r.payload #>> '{errors,-1,error}') as last_error, r.args, {with_args} and {has_key} as has_key, {reason} as reason
       from {schema}.ready_entries r
      where r.ready_slot = f.slot and r.moved_job_id > $low and r.moved_job_id < $high
        and not (select p.positions from spent p
                  where p.ready_slot = r.ready_slot and p.lane_id = r.lane_id) @> r.lane_seq
        and {unfit_waiting} is not true and {fits_content}
      order by r.moved_job_id {order}
      limit $limit) as r
   union all
  select r.*
    from {schema}.queue_limits q
   cross join lateral (select l.lane_id from {schema}.queue_lanes l where l.queue = q.queue offset 0) as l
   cross join lateral (
     select r.job_id, r.lane_id, r.kind, r.attempt, r.run_lease, r.max_attempts, r.due_at, r.created_at,
            coalesce(r.payload #>> '{errors,-1,detail}', r.payload #>> '{errors,-1,error}') as last_error, r.args, {with_args} and {has_key} as has_key, {reason} as reason
       from {schema}.deferred_jobs r
      where r.lane_id > 0 and r.lane_id between l.lane_id and l.lane_id and r.run_at = {parked_at} and r.job_id > $low and r.job_id < $high
        and {unfit_waiting} is not true and {fits_content}
      order by r.lane_id {order}, r.run_at {order}, r.job_id {order}
      limit $limit) as r
   where q.{heap_scan} and ($queue::text is null or q.queue = $queue)
)
select f.job_id, 'available' as state, l.queue, l.priority, l.enqueue_shard, f.kind, f.attempt, f.run_lease,
       f.max_attempts, f.run_at, f.created_at, null::timestamptz as attempted_at,
       null::timestamptz as finalized_at, case when {with_args} then f.args end as args, null::jsonb as payload,
       f.last_error, null::bigint as worker_id, null::int as history_slot, f.has_key, f.reason
  from found f
  join {schema}.queue_lanes l on l.lane_id = f.lane_id
 order by f.job_id {order}
 limit $limit

-- [deferred] scheduled or retryable. The CASE and deferred_range.sql keep the planner on the primary key whatever the
-- statistics, which are stale after an outage. Otherwise it would read and sort the whole table for each page.
select r.job_id, r.state, l.queue, l.priority, l.enqueue_shard, r.kind, r.attempt, r.run_lease, r.max_attempts,
       r.run_at, r.created_at, r.attempted_at, null::timestamptz as finalized_at,
       case when {with_args} then r.args end as args, null::jsonb as payload, coalesce(r.payload #>> '{errors,-1,detail}', r.payload #>> '{errors,-1,error}') as last_error,
       null::bigint as worker_id, null::int as history_slot, {with_args} and {has_key} as has_key, {reason} as reason
  from (select r.*
          from {deferred_range}
         where r.job_id > $low and r.job_id < $high
           and case when $queue::text is not null
                     and r.lane_id <> all (array(select lane_id from {schema}.queue_lanes where queue = $queue)) then false
                    else {fits_deferred} end
         order by r.job_id {order}
         limit $limit::bigint) as r
  join {schema}.queue_lanes l on l.lane_id = r.lane_id
 order by r.job_id {order}

-- [running] running or waiting_external: an open receipt, and the state of its lease if it has one; or a suspended job.
with lanes as materialized (
  select l.lane_id from {schema}.queue_lanes l where $queue::text is null or l.queue = $queue
),
{open_of_lanes},
-- Finding the open receipts reads all claims, and attempts rarely wait in place.
wanted as materialized (
  select where $state::text = 'running' or exists (select from {schema}.leases w where w.{heap_scan} and w.state = 'waiting_external')
),
attempts as (
  select b.batch_id + u.place - 1 as receipt_id, b.ready_slot, b.lane_id, u.lane_seq,
         coalesce(b.attempts[u.place], b.attempts[1]) as attempt,
         coalesce(b.run_leases[u.place], b.run_leases[1]) as run_lease, b.claimed_at, b.worker_id
    from partly p
   cross join lateral (select b.*
                         from {schema}.lease_claim_batches b
                        where b.batch_id = p.batch_id
                       offset 0) as b
   cross join lateral unnest(b.lane_seqs) with ordinality as u (lane_seq, place)
   where exists (select from wanted) and p.batch_id >= 0 and p.batch_id < 9223372036854775807
     and (select receipts from open_receipts) @> (b.batch_id + u.place - 1)
   union all
  select c.receipt_id, c.ready_slot, c.lane_id, c.lane_seq, c.attempt, c.run_lease, c.claimed_at, c.worker_id
    from {schema}.lease_claims c
   where exists (select from wanted) and c.lane_id in (select lane_id from lanes) and (select receipts from open_receipts) @> c.receipt_id
),
found as (
  select r.job_id, a.lane_id, r.kind, a.attempt, a.run_lease, r.max_attempts, r.run_at, r.created_at, a.claimed_at,
         coalesce(r.payload #>> '{errors,-1,detail}', r.payload #>> '{errors,-1,error}') as last_error,
         -- IN is hashed here. A join could compare every attempt with every lease.
         case when a.receipt_id in (select w.receipt_id from {schema}.leases w where w.{heap_scan} and w.state = 'waiting_external')
              then 'waiting_external' else 'running' end as state, a.worker_id,
         r.args, {with_args} and {has_key} as has_key
    from attempts a
   cross join lateral (select r.*
                         from {schema}.ready_entries r
                        where r.ready_slot = a.ready_slot and r.lane_id = a.lane_id and r.lane_seq = a.lane_seq
                       offset 0) as r
   where {unfit_waiting} is not true and {fits_content}
   union all
  (select r.job_id, r.lane_id, r.kind, r.attempt, r.run_lease, r.max_attempts, r.run_at, r.created_at, r.attempted_at,
          coalesce(r.payload #>> '{errors,-1,detail}', r.payload #>> '{errors,-1,error}'), 'waiting_external', null, r.args, {with_args} and {has_key}
     from {schema}.watches a
    cross join lateral (select d.* from (select d.* from {deferred_by_id} where d.job_id between a.job_id and a.job_id order by d.job_id limit 1) as d
                         where {is_suspended} offset 0) as r
    where $state = 'waiting_external' and a.job_id > $low and a.job_id < $high and r.lane_id = any (array(select lane_id from lanes))
      and {unfit_waiting} is not true and {fits_content}
    order by a.job_id {order}
    limit $limit)
)
select f.job_id, f.state, l.queue, l.priority, l.enqueue_shard, f.kind, f.attempt, f.run_lease, f.max_attempts,
       f.run_at, f.created_at, f.claimed_at as attempted_at, null::timestamptz as finalized_at,
       case when {with_args} then f.args end as args, null::jsonb as payload, f.last_error, f.worker_id,
       null::int as history_slot, f.has_key, null::text as reason
  from found f
  join {schema}.queue_lanes l on l.lane_id = f.lane_id
 where f.state = $state and f.job_id > $low and f.job_id < $high
 order by f.job_id {order}
 limit $limit

-- [terminal] failed or cancelled: retryable history, in the order of its index.
select d.job_id, d.state, l.queue, l.priority, l.enqueue_shard, d.kind, d.attempt, d.run_lease,
       b.max_attempts, b.run_at, b.created_at, d.attempted_at, d.finalized_at,
       case when {with_args} then b.args end as args, null::jsonb as payload, coalesce(b.payload #>> '{errors,-1,detail}', b.payload #>> '{errors,-1,error}') as last_error,
       null::bigint as worker_id, d.ready_slot as history_slot,
       {with_args} and (select {has_key} from (select b.unique_key, b.payload) as r) as has_key, null::text as reason
  from (select d.*
          from {schema}.done_entries d
         where d.job_id > $low and d.job_id < $high
           -- Always true. Dead letters have an index with this condition, so that no completed job among them is read.
           and d.state <> 'completed'
           and case when d.state <> $state or {unfit_ended} then false
                    when not {fits_ended} then false
                    else $queue::text is null
                      or d.lane_id = any (array(select lane_id from {schema}.queue_lanes where queue = $queue)) end
         order by d.job_id {order}
         limit $limit) as d
  join {schema}.queue_lanes l on l.lane_id = d.lane_id
  left join lateral {body} on true
 order by d.job_id {order}

-- [completed] compact successes and those of retryable history. A batch's largest id is its last
-- position, and its smallest is its first unless some of its jobs moved. So without a filter by
-- kind, error, key or content, batches that lie beyond the point up to which the page is surely full are not opened.
-- {nearest} and {farthest} say where a batch begins and ends in the order of the list, as numbers that fall along it.
with lanes as materialized (
  select l.lane_id from {schema}.queue_lanes l where $queue::text is null or l.queue = $queue
),
{lane_set},
hidden as materialized (
  select count(*) as n from {schema}.receipt_completion_tombstones
),
bound as materialized (
  select coalesce(max(b.farthest) filter (where b.jobs >= $limit + (select n from hidden)), -9223372036854775807) as farthest
    from (select b.farthest, sum(b.completed_count) over (order by b.farthest desc) as jobs
            -- Each batch has a job at least, so no more than these need be sorted.
            from (select {farthest} as farthest, b.completed_count
                    from {schema}.receipt_completion_batches b
                   where b.{in_lanes} and b.job_ids is null
                     and b.first_seq > $low and b.last_seq < $high and (b.finalized_at < $since or b.finalized_at > $until) is not true
                     and $kind::text is null and $error::text is null and not $has_content::boolean
                   order by 1 desc
                   limit $limit + (select n from hidden)) as b) as b
),
compact as (
  select coalesce(u.job_id, u.lane_seq) as job_id, b.lane_id, b.ready_slot, b.ready_generation, u.lane_seq,
         coalesce(u.attempt, b.attempts[1]) as attempt, coalesce(u.run_lease, b.run_leases[1]) as run_lease,
         coalesce(u.attempted_at, b.attempted_at[1]) as attempted_at, b.finalized_at
    from {schema}.receipt_completion_batches b
   cross join lateral unnest(b.lane_seqs, b.job_ids, b.run_leases, b.attempts, b.attempted_at)
      as u (lane_seq, job_id, run_lease, attempt, attempted_at)
   where b.{in_lanes} and {nearest} >= (select farthest from bound)
     and b.last_seq > $low and (b.first_seq < $high or $high > any (b.job_ids))
     and b.completed_count >= 1 and b.completed_count <= 2147483647
     and coalesce(u.job_id, u.lane_seq) > $low and coalesce(u.job_id, u.lane_seq) < $high
     and (b.finalized_at < $since or b.finalized_at > $until) is not true
     and ((select n from hidden) = 0
          or not exists (select from {schema}.receipt_completion_tombstones t
                          where t.ready_slot = b.ready_slot and t.lane_id = b.lane_id and t.lane_seq = u.lane_seq))
     and ($kind::text is null and $error::text is null and not $has_content::boolean
          or (select (r.kind <> $kind or strpos(concat_ws(chr(31), r.payload #>> '{errors,-1,error}', r.payload #>> '{errors,-1,detail}'), $error) = 0) is not true
                     and {fits_content}
                from {schema}.ready_entries r
               where r.ready_slot = b.ready_slot and r.ready_generation = b.ready_generation
                 and r.lane_id = b.lane_id and r.lane_seq = u.lane_seq))
   order by 1 {order}
   limit $limit
),
general as (
  select d.*
    from {schema}.done_entries d
   where d.job_id > $low and d.job_id < $high
     and case when d.state <> 'completed' or d.kind <> $kind or d.finalized_at < $since or d.finalized_at > $until
                   or strpos(coalesce((select concat_ws(chr(31), b.payload #>> '{errors,-1,error}', b.payload #>> '{errors,-1,detail}') from {body}), ''), $error) = 0 then false
              when not {fits_ended} then false
              else d.{in_lanes} end
   order by d.job_id {order}
   limit $limit
),
found as (
  select c.job_id, c.lane_id, c.ready_slot, c.ready_generation, c.lane_seq, c.attempt, c.run_lease,
         c.attempted_at, c.finalized_at, null::text as kind, null::smallint as max_attempts,
         null::timestamptz as run_at, null::timestamptz as created_at, null::jsonb as payload,
         null::jsonb as args, null::bytea as unique_key
    from compact c
   union all
  select g.job_id, g.lane_id, g.ready_slot, g.ready_generation, g.lane_seq, g.attempt, g.run_lease,
         g.attempted_at, g.finalized_at, g.kind, g.max_attempts, g.run_at, g.created_at, g.payload, g.args, g.unique_key
    from general g
   order by 1 {order}
   limit $limit
)
select f.job_id, 'completed' as state, l.queue, l.priority, l.enqueue_shard, coalesce(f.kind, r.kind) as kind,
       f.attempt, f.run_lease, coalesce(f.max_attempts, r.max_attempts) as max_attempts,
       coalesce(f.run_at, r.run_at) as run_at, coalesce(f.created_at, r.created_at) as created_at,
       f.attempted_at, f.finalized_at, case when {with_args} then coalesce(f.args, r.args) end as args, null::jsonb as payload,
       coalesce(coalesce(f.payload, r.payload) #>> '{errors,-1,detail}', coalesce(f.payload, r.payload) #>> '{errors,-1,error}') as last_error,
       null::bigint as worker_id, f.ready_slot as history_slot,
       {with_args} and ({has_key} or (select {has_key} from (select f.unique_key, f.payload) as r)) as has_key, null::text as reason
  from found f
  join {schema}.queue_lanes l on l.lane_id = f.lane_id
  left join lateral (select r.kind, r.max_attempts, r.run_at, r.created_at, r.payload, r.args, r.unique_key
                       from {schema}.ready_entries r
                      where r.ready_slot = f.ready_slot and r.ready_generation = f.ready_generation
                        and r.lane_id = f.lane_id and r.lane_seq = f.lane_seq and f.max_attempts is null
                     offset 0) as r on true
 order by f.job_id {order}
