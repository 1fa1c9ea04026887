-- Moves unclaimed jobs of a lane to fresh positions of another one, in the open segment. They keep their order, ids, attempts
-- and times. Their old positions are spent, as by TombstoneReady, and no history is written. Runs under LockLane of the old
-- lane, so that no claim takes a job meanwhile (law 10). The new lane needs no lock: producers append to it, too.
--
-- $1 bigint: the lane. $2 bigint: the new lane. $3 and $4 bigint: the first and the last position to look at. $5 bigint: jobs at
-- most. Stops earlier where 16 MB of args and payloads are stored.
-- Columns, by job: job_id bigint, lane_id bigint, the new lane.
with lanes as materialized (select $1::bigint as lane_id),
{unclaimed},
next as materialized (
  select r.*, pg_column_size(r.args) + coalesce(pg_column_size(r.payload), 0) as bytes
    from stretches s
    join spent p on p.ready_slot = s.ready_slot and p.lane_id = s.lane_id
   cross join lateral (
     select r.*
       from {schema}.ready_entries r
      where r.ready_slot = s.ready_slot and r.lane_id = s.lane_id
        and r.lane_seq >= greatest(s.lo, $3) and r.lane_seq < least(s.hi, $4::bigint + 1)
        and not p.positions @> r.lane_seq
      order by r.lane_seq
      limit $5) as r
   order by r.lane_seq
   limit $5
),
taken as materialized (
  select n.*
    from (select n.*, sum(n.bytes) over (order by n.lane_seq rows unbounded preceding) as bytes_so_far from next n) as n
   where n.bytes_so_far <= 16777216 or n.bytes_so_far = n.bytes
),
tombstoned as (
  insert into {schema}.ready_tombstones (ready_slot, ready_generation, lane_id, lane_seq, job_id, tombstoned_at)
  select t.ready_slot, t.ready_generation, t.lane_id, t.lane_seq, t.job_id, statement_timestamp() from taken t
),
covered as (
  insert into {schema}.ready_claim_attempt_batches
         (ready_slot, n, ready_generation, lane_id, first_seq, last_seq, spent_at, ranges)
  select t.ready_slot, 0, t.ready_generation, t.lane_id, min(t.lane_seq), max(t.lane_seq), statement_timestamp(),
         range_agg(int8range(t.lane_seq, t.lane_seq, '[]'))
    from taken t
   group by t.ready_slot, t.ready_generation, t.lane_id
),
appended as (
  insert into {schema}.ready_entries
         (ready_slot, max_attempts, attempt, ready_generation, lane_id, moved_job_id, run_lease, run_at,
          created_at, kind, args, payload, unique_key, unique_states, rejoins)
  select s.current_slot, t.max_attempts, t.attempt, s.generation, $2, t.job_id, t.run_lease, t.run_at, t.created_at,
         t.kind, t.args, t.payload, t.unique_key, t.unique_states, t.rejoins
    from taken t
    -- Without an open slot the value is NULL, which no partition accepts: an error, not a lost job.
    left join {schema}.queue_ring_state s on true
   order by t.lane_seq
  returning job_id, lane_id
)
select job_id, lane_id from appended order by job_id
