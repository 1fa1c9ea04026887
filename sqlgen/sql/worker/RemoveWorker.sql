-- Removes a worker that has ended, with the progress of its attempts. Locks the worker first, as SaveClaimedProgress.sql does.
-- $1 bigint: the worker. Columns: exact boolean.
with gone as (
  delete from {schema}.workers where worker_id = $1
  returning worker_id
),
forgotten as (
  delete from {schema}.attempt_progress where worker_id = $1 and (select count(*) from gone) >= 0
)
select true as exact
