-- Appends the deleted rows of `due` to their lanes, and ends the statement.
promoted as (
  insert into {schema}.ready_entries
         (ready_slot, ready_generation, lane_id, moved_job_id, run_lease, attempt, max_attempts, run_at,
          created_at, kind, args, payload, unique_key, unique_states)
  select (select current_slot from {schema}.queue_ring_state),
         (select generation from {schema}.queue_ring_state),
         d.lane_id, d.job_id, d.run_lease, d.attempt, d.max_attempts, d.run_at, d.created_at, d.kind, d.args,
         d.payload, d.unique_key, d.unique_states
    from due d
   order by d.run_at, d.job_id
  returning job_id, lane_id, lane_seq
)
select job_id, lane_id from promoted order by lane_seq
