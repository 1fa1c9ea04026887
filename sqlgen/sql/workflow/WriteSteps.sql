-- Stores new steps of open attempts, as HoldAttempt.sql and WritePromise.sql do for one. It skips a step whose locks are taken.
-- `are_open` is volatile, so it reads after all the locks, with a snapshot of its own. That needs READ COMMITTED, which may
-- not be the default that applies after a cancelled BEGIN.
--
-- For each step: $1 int[], $2 int[]: the keys of its claim and its attempt. $3 int[]: the claim's slot. $4 bigint[]: the receipt.
-- $5 bigint[]: its claim. $6 timestamptz[]: its time. $7 bigint[]: the job. $8 text[]: the name. $9 jsonb[]: the value.
--
-- Columns, for the steps that it stored: see leaf/promise.sql.
with locked as materialized (
  select s.*
    from unnest($1::int[], $2::int[], $7::bigint[], $8::text[], $9::jsonb[]) with ordinality as s (fence, attempt, job, name, value, place)
   where {is_read_committed}
     and pg_try_advisory_xact_lock_shared({lock_class}, s.fence) and pg_try_advisory_xact_lock({lock_class} # 1, s.attempt)
),
stored as (
  insert into {schema}.promises (job_id, name, kind, outcome, value, settled_at)
  select s.job, s.name, 'step', 'completed', s.value, clock_timestamp()
    from locked s
   where (select {schema}.are_open($3::int[], $4::bigint[], $5::bigint[], $6::timestamptz[]) from (select count(*) from locked offset 0) as l
           where l.count > 0)[s.place]
      on conflict do nothing
  returning *
)
select {promise},
       case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'local', true) end
  from stored p
 order by p.job_id, p.name
