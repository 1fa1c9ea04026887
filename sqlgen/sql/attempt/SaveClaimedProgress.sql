-- Stores the progress of a worker's attempts, as long as the worker is known: when it is removed, all of it goes. An attempt may
-- come from a history that a failover lost, so a value is stored only if its claim exists.
--
-- Commits without waiting for the disk or for a standby, as heartbeats do: the attempts' ends have the last values, too.
--
-- Deletes only the worker's own values, and does not need the claim, which may have been pruned. Deletes also if the worker is
-- gone: its removal may have missed a value that was stored at the same moment.
--
-- @param $worker bigint, $jobs bigint[], $run_leases bigint[]
-- @param $progress text[]: values as JSON, NULL to delete the one that is stored.
-- @param $batches bigint[], $claimed_at timestamptz[]: the id of each claim, and when it was made.
-- @return locked boolean: whether the worker is known.
-- @return _ text: a setting.
with known as materialized (
  select w.worker_id from {schema}.workers w where w.worker_id = $worker::bigint for key share
),
given as materialized (
  select a.job_id, a.run_lease, a.value
    from known
   cross join unnest($jobs::bigint[], $run_leases::bigint[], $progress::text[], $batches::bigint[], $claimed_at::timestamptz[])
      as a (job_id, run_lease, value, batch_id, claimed_at)
   where a.value is not null
     and (exists (select from {schema}.lease_claim_batches b
                   where b.batch_id = a.batch_id and b.claimed_at = a.claimed_at
                  offset 0)
          or (a.batch_id, a.claimed_at)
             in (select {batch_of_receipt}, c.claimed_at from {schema}.lease_claims c where c.{heap_scan}))
),
saved as (
  insert into {schema}.attempt_progress as p (job_id, run_lease, worker_id, value)
  select g.job_id, g.run_lease, $worker, g.value::jsonb from given g
      on conflict (job_id, run_lease) do update set value = excluded.value
),
forgotten as (
  delete from {schema}.attempt_progress p
   using unnest($jobs, $run_leases, $progress) as g (job_id, run_lease, value)
   where g.value is null and p.job_id = g.job_id and p.run_lease = g.run_lease and p.worker_id = $worker
     and (p.job_id, p.run_lease) not in (select s.job_id, s.run_lease from given s)
)
select exists (select from known) as locked, set_config('synchronous_commit', 'off', true)
