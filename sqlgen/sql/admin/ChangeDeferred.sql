-- Gives a deferred job another time or another lane.
--
-- The row is deleted and written again, which needs no other rights than workers have.
-- A parked job is left alone.
--
-- @param $job bigint
-- @param $run_at timestamptz: when it is due, NULL as before.
-- @param $lane bigint: NULL as before.
-- @return job_id bigint, lane_id bigint: in one row or none.
with taken as (
  delete from {schema}.deferred_jobs j where j.ctid = (select d.ctid {deferred_job}) and j.flow_queue is null returning j.*
)
insert into {schema}.deferred_jobs
       (job_id, lane_id, run_at, created_at, attempted_at, run_lease, attempt, max_attempts, state, kind, args, payload,
        unique_key, unique_states)
select j.job_id, coalesce($lane::bigint, j.lane_id), coalesce($run_at::timestamptz, j.run_at), j.created_at, j.attempted_at, j.run_lease, j.attempt, j.max_attempts, j.state,
       j.kind, j.args, j.payload, j.unique_key, j.unique_states
  from taken j
returning job_id, lane_id
