-- Deletes the unfired failure hooks of the jobs $jobs.
--
-- @param $jobs bigint[]
delete from {schema}.failure_hooks h where h.job_id = any ($jobs::bigint[])
