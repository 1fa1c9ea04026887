-- Deletes a worker's start marker (MarkStarted.sql) if it still names this attempt.
--
-- $1 bigint: the worker. $2 bigint: the job. $3 bigint: its run lease. Columns: exact boolean.
with cleared as (
  delete from {schema}.attempt_progress p
   where p.job_id = $2::bigint and p.run_lease = -$3::bigint and p.worker_id = $1::bigint
)
select true as exact
