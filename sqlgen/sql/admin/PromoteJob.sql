-- Moves a deferred job to a fresh position in its lane, whenever it is due. A parked job is left alone.
--
-- @param $job bigint
-- @return job_id bigint, lane_id bigint: in one row or none.
with taken as (
  delete from {schema}.deferred_jobs j where j.ctid = (select d.ctid {deferred_job}) and j.flow_queue is null returning j.*
)
insert into {schema}.ready_entries
       (ready_slot, ready_generation, lane_id, moved_job_id, run_lease, attempt, max_attempts, run_at,
        created_at, kind, args, payload, unique_key, unique_states)
select s.current_slot, s.generation, j.lane_id, j.job_id, j.run_lease, j.attempt, j.max_attempts,
       least(j.run_at, statement_timestamp()), j.created_at, j.kind, j.args, j.payload, j.unique_key, j.unique_states
  from taken j
  -- Without an open slot the value is NULL, which no partition accepts: an error, not a lost job.
  left join {schema}.queue_ring_state s on true
returning job_id, lane_id
