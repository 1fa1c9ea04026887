-- Copies the slot's failures that lie inside the floor into the given segment, each as a wide row
-- at its own position, with its delta (R032-03 to R032-05). A narrow row without its body is left
-- out: SurveyTerminal counts it first. No ON CONFLICT: a collision must be an error (R032-04).
--
-- $1 timestamptz: the cutoff. $2 int, $3 bigint: slot and generation to carry to. $4 bigint[]: the lanes to copy, or with
-- $5 boolean, those to leave out.
-- Columns, both bigint: rows inserted; deltas: their sum.
with carried as (
  insert into {schema}.done_entries
         (ready_slot, attempt, max_attempts, ready_generation, lane_id, lane_seq, job_id, run_lease,
          attempted_at, finalized_at, run_at, created_at, state, kind, args, payload, unique_key,
          unique_states)
  select $2, d.attempt, b.max_attempts, $3, d.lane_id, d.lane_seq, d.job_id,
         d.run_lease, d.attempted_at, d.finalized_at, b.run_at, b.created_at, d.state, d.kind, b.args, b.payload, b.unique_key, b.unique_states
    from {schema}.done_entries_{slot} d
   cross join lateral {body}
   where {is_carried} and (d.lane_id = any ($4)) <> $5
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
