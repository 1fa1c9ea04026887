-- Requests that jobs are cancelled or retried. Takes no lock that others wait for.
--
-- @param $jobs bigint[]
-- @param $graces_us bigint[]: microseconds of grace for a cancel; NULL for a retry.
-- @return request_id bigint: in the order of the jobs.
select case when a.grace_us is null then {schema}.retry(a.job_id)
            else {schema}.cancel(a.job_id, pg_catalog.make_interval(0, 0, 0, 0, 0, 0, a.grace_us::double precision operator(pg_catalog./) 1000000)) end as request_id
  from unnest($jobs::bigint[], $graces_us::bigint[]) as a (job_id, grace_us)
