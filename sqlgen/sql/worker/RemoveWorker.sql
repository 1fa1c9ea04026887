-- Removes a worker that has ended, with the progress of its attempts. Locks the worker first, as SaveClaimedProgress.sql does.
--
-- @param $worker bigint
-- @return exact boolean
with gone as (
  delete from {schema}.workers where worker_id = $worker
  returning worker_id
),
forgotten as (
  delete from {schema}.attempt_progress where worker_id = $worker and (select count(*) from gone) >= 0
)
select true as exact
