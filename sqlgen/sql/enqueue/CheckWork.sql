-- Checks what a promotion round has to do. An old snapshot keeps the index entries of promoted jobs before the searched range,
-- and those of resumed and cancelled jobs after it.
--
-- @param $from timestamptz: NULL in an audit.
-- @param $within_us bigint
-- @param $promises boolean: without it, only wake-ups of watched jobs count.
-- @return now timestamptz, due timestamptz: NULL if no job is in the range.
-- @return requests boolean, wake_ups boolean, reviews boolean
select now() as now,
       (select d.run_at from {schema}.deferred_jobs d
         where d.run_at between coalesce($from::timestamptz, '-infinity') and (select now() + $within_us::bigint * interval '1 microsecond')
         order by d.run_at limit 1) as due,
       exists (select from {schema}.requests) as requests,
       case when $promises::boolean then exists (select from {schema}.wake_ups)
            else exists (select from {schema}.watches w where w.{heap_scan})
                 and exists (select from {schema}.wake_ups u
                              where u.{heap_scan}
                                and (exists (select from {schema}.watches w where w.on_job = any (u.job_ids) offset 0)
                                     or exists (select from {schema}.watches w where w.other_jobs && u.job_ids offset 0)))
       end as wake_ups,
       $promises and (select p.check_at from {schema}.promises p where p.check_at <= now() order by p.check_at limit 1) is not null as reviews
 where {is_read_committed} and (select {is_writable})
