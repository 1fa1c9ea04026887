-- Finds those of the jobs $jobs bigint[] that somebody has cancelled, or has asked to cancel.
--
-- Parameters: jobs
--
-- Columns: job_id bigint, ascending.
select p.job_id from {schema}.promises p
 where p.job_id = any ($jobs::bigint[]) and p.name = '' and {is_deliberate}
 order by p.job_id
