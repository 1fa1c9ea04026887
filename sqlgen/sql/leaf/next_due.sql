-- The plan is cached, and each part stops at its first row. A `min()` planned on an empty table could read a whole index.
--
-- @return now timestamptz, due timestamptz: NULL if no deferred job can become due.
-- @return asked boolean: whether callers' requests, wake-ups or reviews of promises wait.
select now() as now,
       (select run_at from {schema}.deferred_jobs where run_at < {parked_at} order by run_at limit 1) as due,
       exists (select from {schema}.requests) or exists (select from {schema}.wake_ups)
         or coalesce((select check_at from {schema}.promises where check_at is not null order by check_at limit 1) <= now(), false) as asked
