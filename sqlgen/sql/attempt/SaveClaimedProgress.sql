-- The same as SaveProgress.sql, for attempts that may come from a history that a failover lost. Stores a value only if its
-- claim exists. Deletes only the worker's own values, and does not need the claim, which may have been pruned.
--
-- $1 to $4: see SaveProgress.sql. $5 bigint[]: batch ids. $6 timestamptz[]: when each was claimed. Columns: see SaveProgress.sql.
with known as materialized (
  select w.worker_id from {schema}.workers w where w.worker_id = $1::bigint for key share
),
given as materialized (
  select a.job_id, a.run_lease, a.value
    from known
   cross join unnest($2::bigint[], $3::bigint[], $4::text[], $5::bigint[], $6::timestamptz[])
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
  select g.job_id, g.run_lease, $1, g.value::jsonb from given g
      on conflict (job_id, run_lease) do update set value = excluded.value
),
forgotten as (
  delete from {schema}.attempt_progress p
   using unnest($2, $3, $4) as g (job_id, run_lease, value)
   where g.value is null and p.job_id = g.job_id and p.run_lease = g.run_lease and p.worker_id = $1
     and (p.job_id, p.run_lease) not in (select s.job_id, s.run_lease from given s)
)
select exists (select from known) as locked, set_config('synchronous_commit', 'off', true)
