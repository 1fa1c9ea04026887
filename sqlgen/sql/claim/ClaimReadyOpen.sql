-- Does the same as ClaimReady.sql, with its parameters and columns, for a lane whose unclaimed rows are all in the
-- open segment. Each plan node costs a claim of a single job some microseconds, and this text has two thirds of them.
--
-- It reads the lane from its low bound on row by row, where ClaimReady.sql skips what is spent. So it is used only if
-- few rows can have been claimed above that bound (core: Window::is_near).
--
-- @param {ClaimReady}
-- @return {ClaimReady}
with {ready_first},
{claim_bounds},
spent as materialized (
  select greatest((select low from bounds where stays), max(e.spent_to)) as position, range_agg(e.range) as positions
    from (select e.spent_to, unnest(e.ranges) as range
            from {schema}.ready_claim_attempt_batches{in_slot} e
           where e.lane_id = $lane and e.last_seq > (select low from bounds where stays)) as e
),
found as materialized (
  select {waiting_job}
    from (select r.*
            from {schema}.ready_entries{in_slot} r
           where r.lane_id = $lane and r.lane_seq > (select position from spent)
             and (select positions from spent) @> r.lane_seq is not true
           order by r.lane_seq
           limit (select $limit::bigint)) as f
),
{cut},
parts as materialized (
  select p.*, $slot::int as ready_slot, $generation::bigint as ready_generation, b.seen, b.stays, b.low, b.settled,
         b.instant, b.ends_at,
         case when p.bounded then least(p.last_seq, b.settled) else b.settled end as spent_to,
         (select current_slot from {schema}.claim_ring_state) as claim_slot,
         case when p.n > 0 then {next_batch} end as batch_id
    from (select {claim_batch}, count(*) = $limit::bigint or exists (select from cut) as bounded
            from (select * from found limit (select n from cut)) as f) as p
   cross join bounds b
),
{claim_written}
select p.seen::text as seen, p.instant as attempted_at, p.ends_at as deadline_at, p.bounded, not p.stays as moved,
       p.claim_slot, case when p.n > 0 then array[p.batch_id] else '{}' end as batch_ids,
       {no_job}
  from parts p
 union all
(select null, null, null, null, null, null, null, null,
       {claimed_job}
  from found f
 limit (select n from cut))
