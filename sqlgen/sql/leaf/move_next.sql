-- Moves the ready rows `next`, which have their size in `bytes`, to the lane $to. Stops where 16 MB are stored, after the first row at
-- the earliest.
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
  select s.current_slot, t.max_attempts, t.attempt, s.generation, $to, t.job_id, t.run_lease, t.run_at, t.created_at,
         t.kind, t.args, t.payload, t.unique_key, t.unique_states, t.rejoins
    from taken t
    -- Without an open slot the value is NULL, which no partition accepts: an error, not a lost job.
    left join {schema}.queue_ring_state s on true
   order by t.lane_seq
  returning job_id, lane_id
)
select job_id, lane_id from appended order by job_id
