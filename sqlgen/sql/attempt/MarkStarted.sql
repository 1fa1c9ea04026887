-- Stores a worker's start marker: the suspect that it is about to run. The marker is a row of attempt_progress with a
-- negated run lease, so no statement of any release reads it as progress, and RemoveWorker.sql deletes it. A worker has
-- at most one, and an unknown worker gets none.
--
-- Forces the commit to this server's disk, as LockLane.sql does: the marker permits a handler to start.
--
-- @param $worker bigint, $job bigint, $run_lease bigint
-- @return locked boolean: whether the worker is known.
-- @return _ text: a setting.
with known as materialized (
  select w.worker_id from {schema}.workers w where w.worker_id = $worker::bigint for key share
),
replaced as (
  delete from {schema}.attempt_progress p
   using known k
   where p.worker_id = k.worker_id and p.run_lease < 0 and (p.job_id, -p.run_lease) <> ($job::bigint, $run_lease::bigint)
),
marked as (
  insert into {schema}.attempt_progress (job_id, run_lease, worker_id, value)
  select $job::bigint, -$run_lease::bigint, k.worker_id, '"started"'::jsonb from known k
      on conflict (job_id, run_lease) do update set worker_id = excluded.worker_id
)
select exists (select from known) as locked,
       case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'local', true) end
