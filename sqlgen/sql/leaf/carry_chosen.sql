-- Copies the rows of history `chosen` into slot $to_slot, generation $to_generation, each as a wide row at its own position and with
-- its delta. Ends the statement with the number of rows and the sum of their deltas.
-- No ON CONFLICT: a collision must be an error (R032-04).
carried as (
  insert into {schema}.done_entries
         (ready_slot, attempt, max_attempts, ready_generation, lane_id, lane_seq, job_id, run_lease,
          attempted_at, finalized_at, run_at, created_at, state, kind, args, payload, unique_key,
          unique_states)
  select $to_slot, d.attempt, b.max_attempts, $to_generation, d.lane_id, d.lane_seq, d.job_id,
         d.run_lease, d.attempted_at, d.finalized_at, b.run_at, b.created_at, d.state, d.kind, b.args, b.payload, b.unique_key, b.unique_states
    from chosen d
   cross join lateral {body}
  returning ready_slot, ready_generation, lane_id, job_id, state
), appended as (
  insert into {schema}.queue_terminal_count_deltas
         (ready_slot, counter_bucket, ready_generation, lane_id, delta, state)
  select d.ready_slot, {counter_bucket}, d.ready_generation, d.lane_id, count(*), d.state
    from carried d
   group by 1, 2, 3, 4, 6
  returning delta
)
select (select count(*) from carried) as rows,
       (select coalesce(sum(delta), 0)::bigint from appended) as deltas
