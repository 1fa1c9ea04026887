-- Copies the slot's unclaimed jobs to the given segment, each at its own position. Copies none if evidence of any slot
-- covers a job that the slot's own evidence doesn't: claims skip such a job in every segment, and it is requeued by other
-- means (H73). No ON CONFLICT: a collision must be an error.
--
-- @param $to_slot int, $to_generation bigint: where to carry them.
-- @return rows bigint: inserted.
-- @return passed_over bigint: the smallest position of such a job, or NULL.
with recursive {pending},
firsts as materialized (
  select s.lane_id, min(f.lane_seq) as position
    from stretches s
    join spent p on p.lane_id = s.lane_id
   cross join lateral (
     select r.lane_seq
       from {schema}.ready_entries_{slot} r
      where r.lane_id = s.lane_id and r.lane_seq >= s.lo and r.lane_seq < s.hi
        and not p.positions @> r.lane_seq
      order by r.lane_seq
      limit 1) as f
   group by s.lane_id
),
-- The positions that only other slots' evidence covers. A slot's newest rows tell how far the lane is spent
-- (leaf/unclaimed.sql says why eight).
covered as materialized (
  select f.lane_id,
         int8multirange(int8range(1, coalesce(bound.position, 0) + 1)) + coalesce(later.positions, '{}') - p.positions
           as positions
    from firsts f
    join spent p on p.lane_id = f.lane_id
   cross join lateral (
     select max(e.spent_to) as position
       from {schema}.queue_ring_slots s
      cross join lateral (
        select e.spent_to
          from {schema}.ready_claim_attempt_batches e
         where e.ready_slot = s.slot and e.lane_id = f.lane_id
         order by e.last_seq desc
         limit 8) as e
      where s.slot >= 0 and s.slot < 1000000) as bound
   cross join lateral (
     select range_agg(r) as positions
       from {schema}.ready_claim_attempt_batches e
      cross join unnest(e.ranges) as r
      where e.lane_id = f.lane_id and e.last_seq >= f.position) as later
),
hidden as materialized (
  select min(r.lane_seq) as position
    from covered c
   cross join unnest(c.positions) as g
   cross join lateral (
     select r.lane_seq
       from {schema}.ready_entries_{slot} r
      where r.lane_id = c.lane_id and r.lane_seq >= lower(g) and r.lane_seq < upper(g)
      order by r.lane_seq
      limit 1) as r
),
carried as (
  insert into {schema}.ready_entries
         (ready_slot, ready_generation, lane_id, lane_seq, moved_job_id, run_lease, attempt, max_attempts, run_at,
          created_at, kind, args, payload, unique_key, unique_states, rejoins)
  select $to_slot, $to_generation, w.*
    from stretches s
    join spent p on p.lane_id = s.lane_id
   cross join lateral (
     select r.lane_id, r.lane_seq, r.moved_job_id, r.run_lease, r.attempt, r.max_attempts, r.run_at, r.created_at,
            r.kind, r.args, r.payload, r.unique_key, r.unique_states, r.rejoins
       from {schema}.ready_entries_{slot} r
      where r.lane_id = s.lane_id and r.lane_seq >= s.lo and r.lane_seq < s.hi
        and not p.positions @> r.lane_seq
     offset 0) as w
   where (select position from hidden) is null
  returning 1
)
select (select count(*) from carried) as rows, (select position from hidden) as passed_over
