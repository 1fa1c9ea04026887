-- Stores the progress of a worker's attempts, as long as the worker is known: when it is removed, all of it goes.
--
-- Commits without waiting for the disk or for a standby, as heartbeats do: the attempts' ends have the last values, too.
--
-- Deletes also if the worker is gone: its removal may have missed a value that was stored at the same moment.
--
-- $1 bigint: the worker. $2 bigint[]: jobs. $3 bigint[]: run leases. $4 text[]: values as JSON, NULL to delete the one that is
-- stored. Columns: locked bool: whether the worker is known; a setting.
with known as materialized (
  select w.worker_id from {schema}.workers w where w.worker_id = $1::bigint for key share
),
given as materialized (
  select a.* from known cross join unnest($2::bigint[], $3::bigint[], $4::text[]) as a (job_id, run_lease, value)
),
saved as (
  insert into {schema}.attempt_progress as p (job_id, run_lease, worker_id, value)
  select g.job_id, g.run_lease, $1, g.value::jsonb from given g where g.value is not null
      on conflict (job_id, run_lease) do update set value = excluded.value
),
forgotten as (
  delete from {schema}.attempt_progress p
   using unnest($2, $3, $4) as g (job_id, run_lease, value)
   where g.value is null and p.job_id = g.job_id and p.run_lease = g.run_lease
)
select exists (select from known) as locked, set_config('synchronous_commit', 'off', true)
