-- Copies every failure of the slot that lies inside the floor into the given segment, as a wide row
-- at its own position, with its delta (R032-03 to R032-05). A narrow row without its body is left
-- out: SurveyTerminal counts it first. Failures of queues that keep dead letters by now go to the open
-- slot of these. No ON CONFLICT: a collision must be an error (R032-04).
--
-- $1 timestamptz: the cutoff. $2 int, $3 bigint: slot and generation to carry to.
-- Columns, both bigint: rows inserted; deltas: their sum.
with lanes as materialized (
  select distinct d.lane_id
    from {schema}.done_entries_{slot} d
   where (select exists (select from {schema}.dead_letter_queues))
), {dead_letters}, carried as (
  insert into {schema}.done_entries
         (ready_slot, attempt, max_attempts, ready_generation, lane_id, lane_seq, job_id, run_lease,
          attempted_at, finalized_at, run_at, created_at, state, kind, args, payload, unique_key,
          unique_states)
  select coalesce(k.slot, $2), d.attempt, b.max_attempts, coalesce(k.generation, $3), d.lane_id, d.lane_seq, d.job_id,
         d.run_lease, d.attempted_at, d.finalized_at, b.run_at, b.created_at, d.state, d.kind, b.args, b.payload, b.unique_key, b.unique_states
    from {schema}.done_entries_{slot} d
   cross join lateral {body}
    left join lateral (select k.slot, k.generation from dead_letters k where k.lane_id = d.lane_id offset 0) as k on true
   where {is_carried}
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
