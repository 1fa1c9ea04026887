-- Stores new steps of open attempts, as HoldAttempt.sql and WritePromise.sql do for one. It skips a step whose locks are taken.
-- `are_open` is volatile, so it reads after all the locks, with a snapshot of its own. That needs READ COMMITTED, which may
-- not be the default that applies after a cancelled BEGIN.
--
-- @param $claim_keys int[], $attempt_keys int[]: for each step, the keys of its claim and its attempt.
-- @param $claim_slots int[], $receipts bigint[], $batches bigint[], $claimed_at timestamptz[], $jobs bigint[]: its attempt.
-- @param $names text[], $values jsonb[]
-- @return {promise}: the steps that it stored.
-- @return durable text: a setting.
with locked as materialized (
  select s.*
    from unnest($claim_keys::int[], $attempt_keys::int[], $jobs::bigint[], $names::text[], $values::jsonb[]) with ordinality as s (fence, attempt, job, name, value, place)
   where {is_read_committed}
     and pg_try_advisory_xact_lock_shared({lock_class}, s.fence) and pg_try_advisory_xact_lock({lock_class} # 1, s.attempt)
),
stored as (
  insert into {schema}.promises (job_id, name, kind, outcome, value, settled_at)
  select s.job, s.name, 'step', 'completed', s.value, clock_timestamp()
    from locked s
   where (select {schema}.are_open($claim_slots::int[], $receipts::bigint[], $batches::bigint[], $claimed_at::timestamptz[]) from (select count(*) from locked offset 0) as l
           where l.count > 0)[s.place]
      on conflict do nothing
  returning *
)
select {promise},
       case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'local', true) end
  from stored p
 order by p.job_id, p.name
