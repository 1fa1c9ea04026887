-- Checks what a promotion round has to do. An old snapshot keeps the index entries of promoted jobs before the searched range,
-- and those of resumed and cancelled jobs after it. $from is NULL in an audit.
--
-- Parameters: from within_us promises
-- Columns: now timestamptz; due timestamptz, NULL if no job is in the range; requests bool, wake_ups bool, reviews bool.
select now() as now,
       (select d.run_at from {schema}.deferred_jobs d
         where d.run_at between coalesce($from::timestamptz, '-infinity') and (select now() + $within_us::bigint * interval '1 microsecond')
         order by d.run_at limit 1) as due,
       exists (select from {schema}.requests) as requests,
       $promises::boolean and exists (select from {schema}.wake_ups) as wake_ups,
       $promises and (select p.check_at from {schema}.promises p where p.check_at <= now() order by p.check_at limit 1) is not null as reviews
 where {is_read_committed} and (select {is_writable})
