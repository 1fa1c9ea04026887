-- Finds those of the jobs $jobs that failed or were cancelled, and whose failure hooks may have been enqueued by that.
--
-- @param $jobs bigint[]
-- @return job_id bigint: ascending.
select p.job_id from {schema}.promises p
 where p.job_id = any ($jobs::bigint[]) and p.name = '' and p.kind = 'job' and p.outcome in ('failed', 'cancelled')
   and p.has_run_hook is not false
 order by p.job_id
