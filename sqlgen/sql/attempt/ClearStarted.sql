-- Deletes a worker's start marker (MarkStarted.sql) if it still names this attempt.
--
-- @param $worker bigint, $job bigint, $run_lease bigint
-- @return exact boolean
with cleared as (
  delete from {schema}.attempt_progress p
   where p.job_id = $job::bigint and p.run_lease = -$run_lease::bigint and p.worker_id = $worker::bigint
)
select true as exact
