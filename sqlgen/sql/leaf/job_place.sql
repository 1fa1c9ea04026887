-- Finds the job $job: `place`, one row or none, with place, state, ready_slot, ready_generation,
-- lane_id, lane_seq, attempt, run_lease, attempted_at, finalized_at.
--
-- A job that never moved has its id as its position, so it is probed for in each lane; a moved job
-- has an index entry, and its newest position is the valid one. OFFSET keeps the probes probes:
-- planned as joins, on children without statistics, they could become scans. The conditions on
-- lanes are always true; they lower the planner's estimate, so that it doesn't compile the
-- statement, which takes a hundred times as long as running it.
--
-- A sequence that was behind can allocate an id twice. The repair gives the younger job a new id, but leaves its old row.
newest as materialized (
  select r.*
    from (select r.ready_slot, r.ready_generation, r.lane_id, r.lane_seq, r.attempt, r.run_lease, r.created_at
            from {schema}.queue_lanes l
           cross join lateral (select r.ready_slot, r.ready_generation, r.lane_id, r.lane_seq, r.attempt, r.run_lease, r.created_at
                                 from {schema}.ready_entries r
                                where r.lane_id = l.lane_id and r.lane_seq = $job and r.moved_job_id is null
                               offset 0) as r
           where l.lane_id >= 0 and l.lane_id < 9223372036854775807
           union all
          select r.ready_slot, r.ready_generation, r.lane_id, r.lane_seq, r.attempt, r.run_lease, r.created_at
            from {schema}.ready_entries r
           where r.moved_job_id = $job) as r
   order by r.lane_seq desc, r.created_at
   limit 1
),
spent as materialized (
  select e.batch_id
    from newest r
   cross join lateral (select e.batch_id
                         from {schema}.ready_claim_attempt_batches e
                        where e.ready_slot = r.ready_slot and e.lane_id = r.lane_id
                          and e.last_seq >= r.lane_seq and e.first_seq <= r.lane_seq and e.ranges @> r.lane_seq
                       offset 0) as e
),
-- Compact successes have no index, but are appended roughly in the order of time. A binary search finds the block that was
-- being filled when the lane's claims reached the job. If they haven't, no block is read.
claimed_in as materialized (
  with recursive search (ready_slot, claimed_at, block, stride) as (
    select r.ready_slot, e.spent_at, 0, 1 << 19
      from newest r
     cross join lateral (select e.spent_at
                           from {schema}.ready_claim_attempt_batches e
                          where e.ready_slot = r.ready_slot and e.lane_id = r.lane_id and e.last_seq >= r.lane_seq
                          order by e.last_seq
                          limit 1) as e
     union all
    select s.ready_slot, s.claimed_at,
           s.block + case when (select b.finalized_at
                                  from {schema}.receipt_completion_batches b
                                 where b.ready_slot = s.ready_slot and b.ctid >= format('(%s,0)', s.block + s.stride)::tid
                                 limit 1) < s.claimed_at then s.stride else 0 end,
           s.stride / 2
      from search s
     where s.stride > 0
  )
  select s.block from search s where s.stride = 0 limit 1
),
-- One row for each range of blocks, the likeliest first. Together the ranges cover the slot, so the search is only a hint.
looks as materialized (
  select b.*
    from newest r
   cross join claimed_in c
   cross join lateral (values (c.block, c.block + 16), (c.block - 8, c.block), (c.block + 16, c.block + 256),
                              (c.block - 256, c.block - 8), (c.block + 256, 4294967294), (0, c.block - 256)) as w (low, high)
    left join lateral (
      select true as is_found, coalesce(b.attempts[i.place], b.attempts[1]) as attempt,
             coalesce(b.run_leases[i.place], b.run_leases[1]) as run_lease,
             coalesce(b.attempted_at[i.place], b.attempted_at[1]) as attempted_at, b.finalized_at
        from {schema}.receipt_completion_batches b
       cross join lateral (select array_position(b.lane_seqs, r.lane_seq) as place) as i
       where b.ready_slot = r.ready_slot and b.ready_generation = r.ready_generation
         and b.ctid >= format('(%s,0)', greatest(w.low, 0))::tid and b.ctid < format('(%s,0)', greatest(w.high, 0))::tid
         and b.lane_id = r.lane_id and r.lane_seq between b.first_seq and b.last_seq and i.place is not null
       limit 1) as b on true
),
unhidden as materialized (
  select r.ready_slot, r.ready_generation, r.lane_id, r.lane_seq
    from newest r
   where not exists (select from {schema}.receipt_completion_tombstones t
                      where t.ready_slot = r.ready_slot and t.lane_id = r.lane_id and t.lane_seq = r.lane_seq
                     offset 0)
),
terminal as materialized (
  select d.*
    from {schema}.done_entries d
   where d.job_id = $job
   order by d.lane_seq desc
   limit 1
),
attempts as materialized (
  select b.claim_slot, b.batch_id, b.batch_id + i.place - 1 as receipt_id,
         coalesce(b.attempts[i.place], b.attempts[1]) as attempt,
         coalesce(b.run_leases[i.place], b.run_leases[1]) as run_lease, b.claimed_at, b.worker_id,
         b.claim_slot as issued_slot
    from newest r
   cross join spent e
   cross join lateral (select b.*
                         from {schema}.lease_claim_batches b
                        where b.batch_id = e.batch_id
                       offset 0) as b
   cross join lateral (select array_position(b.lane_seqs, r.lane_seq) as place) as i
   where b.ready_slot = r.ready_slot and b.lane_id = r.lane_id and i.place is not null
   union all
  select c.claim_slot, {batch_of_receipt}, c.receipt_id, c.attempt, c.run_lease, c.claimed_at, c.worker_id,
         coalesce(c.issued_slot, c.claim_slot)
    from newest r
    join {schema}.lease_claims c on c.lane_id = r.lane_id and c.lane_seq = r.lane_seq
   where c.job_id = $job and c.{heap_scan}
),
claims (batch_id, receipts) as (
  select a.batch_id, int8range(a.receipt_id, a.receipt_id, '[]') from attempts a
),
closures (batch_id, receipts) as materialized (
  select x.batch_id, x.receipts
    from attempts a
   cross join lateral (select x.batch_id, x.receipts
                         from {schema}.lease_claim_closure_batches x
                        where x.batch_id = a.batch_id
                       offset 0) as x
   union all
  select x.batch_id, int8multirange(int8range(x.receipt_id, x.receipt_id, '[]'))
    from attempts a
   cross join lateral (select x.batch_id, x.receipt_id
                         from {schema}.lease_claim_closures x
                        where x.claim_slot = a.claim_slot and x.batch_id = a.batch_id and x.receipt_id = a.receipt_id
                       offset 0) as x
),
{open_receipts},
running as materialized (
  select coalesce((select l.state
                     from {schema}.leases l
                    where l.job_id = $job and l.receipt_id = a.receipt_id
                    limit 1), 'running') as state,
         a.attempt, a.run_lease, a.claimed_at
    from attempts a
   where (select receipts from open_receipts) @> a.receipt_id
),
place as materialized (
  select p.*
    from (select 'terminal' as place, t.state, t.ready_slot, t.ready_generation, t.lane_id, t.lane_seq,
                 t.attempt, t.run_lease, t.attempted_at, t.finalized_at
            from terminal t
           union all
          select 'deferred', case when {is_suspended} then 'waiting_external' when d.flow_queue is not null then 'available' else d.state end,
                 null, null, d.lane_id, null, d.attempt, d.run_lease, d.attempted_at, null
            from (select d.* {deferred_job}) as d
           union all
          -- Ruling out a running job reads all later evidence, so the likeliest blocks of successes come first.
          select 'compact', 'completed', r.*, b.attempt, b.run_lease, b.attempted_at, b.finalized_at
            from unhidden r
           cross join (select * from (select * from looks limit 2) as l where l.is_found limit 1) as b
           union all
          select 'running', a.state, r.ready_slot, r.ready_generation, r.lane_id, r.lane_seq,
                 a.attempt, a.run_lease, a.claimed_at, null
            from newest r
           cross join running a
           union all
          select 'compact', 'completed', r.*, b.attempt, b.run_lease, b.attempted_at, b.finalized_at
            from unhidden r
           cross join (select * from looks where is_found limit 1) as b
           union all
          select 'ready', 'available', r.ready_slot, r.ready_generation, r.lane_id, r.lane_seq,
                 r.attempt, r.run_lease, null, null
            from newest r
           where not exists (select from spent)) as p
   limit 1
)
