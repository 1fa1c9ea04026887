-- Moves failures from the queue ring to the open slot of dead letters, as wide rows at their own positions, with a negative
-- delta in the old slot and a positive delta in the new one (R026-22). Their ready rows and closures stay (R026-19, R026-30).
-- Skips rows that are gone, already moved, or without a body.
--
-- @param {wanted_rows}
-- @param $first_slot int: the first slot of dead letters.
-- @return job_id bigint, lane_id bigint: by job.
with {wanted_rows},
removed as (
  delete from {schema}.done_entries d
   using wanted w
   where d.ready_slot = w.ready_slot and d.lane_id = w.lane_id and d.lane_seq = w.lane_seq
     and d.job_id = w.job_id and w.args is not null and w.ready_slot < $first_slot and d.state = 'failed'
  returning d.ready_slot, d.ready_generation, d.lane_id, d.lane_seq, d.job_id, d.run_lease, d.attempt, d.attempted_at,
            d.finalized_at, d.state, d.kind, w.max_attempts, w.run_at, w.created_at, w.args, w.payload, w.unique_key,
            w.unique_states
),
{append_removed},
kept as (
  insert into {schema}.done_entries
         (ready_slot, attempt, max_attempts, ready_generation, lane_id, lane_seq, job_id, run_lease,
          attempted_at, finalized_at, run_at, created_at, state, kind, args, payload, unique_key, unique_states)
  select s.current_slot, d.attempt, d.max_attempts, s.generation, d.lane_id, d.lane_seq, d.job_id, d.run_lease,
         d.attempted_at, d.finalized_at, d.run_at, d.created_at, d.state, d.kind, d.args, d.payload, d.unique_key, d.unique_states
    from removed d
    -- Without an open slot the value is NULL, which no partition accepts: an error, not a lost job.
    left join {schema}.dead_letter_ring_state s on true
  returning ready_slot, ready_generation, lane_id, job_id, state
),
counted as (
  insert into {schema}.queue_terminal_count_deltas
         (ready_slot, counter_bucket, ready_generation, lane_id, delta, state)
  select d.ready_slot, {counter_bucket}, d.ready_generation, d.lane_id, count(*), d.state
    from kept d
   group by 1, 2, 3, 4, 6
)
select job_id, lane_id from kept order by job_id, lane_id
