-- Claims unclaimed visible rows above the window's low bound in lane order, and writes their
-- evidence and receipts (R026-05, R026-06, R026-09): one claim batch and one evidence row for each
-- segment that has claimed rows. Without such rows it writes nothing and draws no ids.
--
-- If all unclaimed rows are in one segment (core: Window::only), the text names only the child tables of
-- that slot, {in_slot}: setting up all sixteen costs more than claiming a job. The shortcut holds while
-- the segment is open and no row goes elsewhere; otherwise the claim does nothing and returns moved.
-- ClaimReadyOpen.sql is shorter still, and stands in for this one where it can.
--
-- Also does nothing, and returns moved, if this transaction has not locked the lane (LockLane, TryLane).
--
-- Parameters that set the expected number of rows go through a sub-select, so that a generic plan looks
-- no more expensive than a custom one and the server stops planning.
--
-- Returns one row for the claim, in which `seen` is not NULL, with the columns up to `batch_ids`. The other rows are the jobs, in
-- no promised order. Jobs are numbered within their part by lane_seq.
--
-- @param $lane bigint
-- @param $seen text: the window's last snapshot, NULL before the first claim.
-- @param $frontier bigint: the window's frontier, or NULL.
-- @param $sample_positions bigint[], $sample_xids bigint[]: the window's samples, ascending.
-- @param $limit bigint: rows at most.
-- @param $bytes_max bigint: bytes of args and payloads at most.
-- @param $deadline_us bigint: microseconds until the deadline, NULL for none.
-- @param $slot int, $generation bigint: of the only segment, NULL for any.
-- @param $strays bigint: the strays that were counted by then.
-- @param $worker bigint: the worker that claims, or NULL.
-- @return seen text, attempted_at timestamptz, deadline_at timestamptz, bounded boolean, moved boolean: the deadline may be NULL.
-- @return claim_slot int, batch_ids bigint[]: by part, none if the claim is empty.
-- @return part int: the place of the job's batch in batch_ids, NULL for 0.
-- @return lane_seq bigint, job_id bigint: the id is NULL where it is lane_seq.
-- @return run_lease bigint, attempt smallint: NULL for 1.
-- @return max_attempts smallint, run_at timestamptz, created_at timestamptz: created_at is NULL where it is run_at.
-- @return traits int: NULL. Workers of v063 read this column of the stored functions.
-- @return kind text, args text, payload text: the payload may be NULL.
with {ready_first},
{claim_bounds},
spent as materialized (
  select null::int as ready_slot, null::bigint as lane_id, {spent_above} as positions
    from (select k.lane_id, {known_low} as low
            from (select $lane::bigint as lane_id, b.low from bounds b where b.stays) as k
          offset 0) as l
),
{stretches},
found as materialized (
  select {waiting_job}
    from (select f.*
            from stretches s
           cross join lateral (
             select r.*
               from {schema}.ready_entries{in_slot} r
              where r.lane_id = $lane and r.lane_seq >= s.lo and r.lane_seq < s.hi
                and not (select positions from spent) @> r.lane_seq
              order by r.lane_seq
              limit (select $limit::bigint)) as f
           order by f.lane_seq
           limit (select $limit::bigint)) as f
),
{cut},
taken as materialized (
  select ready_slot, ready_generation, lane_seq, job_id, run_lease, attempt
    from found
   limit (select n from cut)
),
total as materialized (
  select max(lane_seq) as last_seq, count(*) = $limit::bigint or exists (select from cut) as bounded
    from taken
),
parts as materialized (
  select p.*, b.low, b.settled, b.instant, b.ends_at,
         greatest(case when t.bounded then least(t.last_seq, b.settled) else b.settled end,
                  -- A new window has nothing settled, so it repeats how far the evidence covers the lane without a gap. Positions
                  -- below a low bound don't count: an open producer may still commit them.
                  case when b.low = 0 and $slot::int is null
                       then (select lower(int8multirange(int8range(1, null)) - positions) - 1 from spent) end) as spent_to,
         (select current_slot from {schema}.claim_ring_state) as claim_slot, {next_batch} as batch_id
    from (
      select ready_slot, ready_generation, {claim_batch}
        from (select * from taken order by ready_slot, ready_generation, lane_seq) as f
       group by ready_slot, ready_generation
       order by ready_slot, ready_generation) as p
   cross join bounds b
   cross join total t
),
{claim_written}
select b.seen::text as seen, b.instant as attempted_at, b.ends_at as deadline_at,
       (select bounded from total) as bounded, not b.stays as moved,
       (select min(claim_slot) from parts) as claim_slot,
       array(select batch_id from parts order by batch_id) as batch_ids,
       {no_job}
  from bounds b
 union all
(select null, null, null, null, null, null, null,
       case when (select count(*) from parts) > 1
            then nullif((select count(*) from parts p
                          where (p.ready_slot, p.ready_generation) < (f.ready_slot, f.ready_generation)), 0)::int end,
       {claimed_job}
  from found f
 limit (select n from cut))
