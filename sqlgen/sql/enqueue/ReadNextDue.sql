-- Columns: now timestamptz; due timestamptz, NULL if no deferred job can become due; asked bool: whether callers' requests, wake-ups
-- or reviews of promises wait.
select now() as now,
       (select run_at from {schema}.deferred_jobs where run_at < {parked_at} order by run_at limit 1) as due,
       exists (select from {schema}.requests) or exists (select from {schema}.wake_ups)
         or coalesce((select min(check_at) from {schema}.promises) <= now(), false) as asked
