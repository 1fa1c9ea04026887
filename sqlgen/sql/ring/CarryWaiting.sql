-- Copies the slot's unclaimed jobs to the given segment, each at its own position, while other sessions are locked out
-- of the slot. Copies none if evidence of any slot covers a job that the slot's own evidence doesn't: claims skip such
-- a job in every segment, and it is requeued by other means (H73). No ON CONFLICT: a collision must be an error.
--
-- $1 int, $2 bigint: slot and generation to carry to.
-- Columns, both bigint: rows inserted; passed_over: the smallest position of such a job, or NULL.
with recursive {pending},
waiting as materialized (
  select f.*
    from stretches s
    join spent p on p.lane_id = s.lane_id
   cross join lateral (
     select r.lane_id, r.lane_seq, r.moved_job_id, r.run_lease, r.attempt, r.max_attempts, r.run_at, r.created_at,
            r.kind, r.args, r.payload, r.unique_key, r.unique_states
       from {schema}.ready_entries_{slot} r
      where r.lane_id = s.lane_id and r.lane_seq >= s.lo and r.lane_seq < s.hi
        and not p.positions @> r.lane_seq
     offset 0) as f
),
-- How far each lane is spent, by the newest evidence of each slot (leaf/unclaimed.sql says why
-- eight).
bounds as materialized (
  select l.lane_id, max(e.spent_to) as position
    from (select distinct w.lane_id from waiting w) as l
   cross join {schema}.queue_ring_slots s
   cross join lateral (
     select e.spent_to
       from {schema}.ready_claim_attempt_batches e
      where e.ready_slot = s.slot and e.lane_id = l.lane_id
      order by e.last_seq desc
      limit 8) as e
   where s.slot >= 0 and s.slot < 1000000
   group by l.lane_id
),
hidden as materialized (
  select min(w.lane_seq) as position
    from waiting w
    left join bounds b on b.lane_id = w.lane_id
   where b.position >= w.lane_seq
      or exists (select from {schema}.ready_claim_attempt_batches e
                  where e.lane_id = w.lane_id and e.last_seq >= w.lane_seq and e.ranges @> w.lane_seq)
),
carried as (
  insert into {schema}.ready_entries
         (ready_slot, ready_generation, lane_id, lane_seq, moved_job_id, run_lease, attempt, max_attempts, run_at,
          created_at, kind, args, payload, unique_key, unique_states)
  select $1, $2, w.lane_id, w.lane_seq, w.moved_job_id, w.run_lease, w.attempt, w.max_attempts, w.run_at,
         w.created_at, w.kind, w.args, w.payload, w.unique_key, w.unique_states
    from waiting w
   where (select position from hidden) is null
   order by w.lane_id, w.lane_seq
  returning lane_seq
)
select (select count(*) from carried) as rows, (select position from hidden) as passed_over
