-- Removes the data of those of the jobs $jobs that have a registration but are stored in no state, such as pruned jobs.
--
-- @param $jobs bigint[]
-- @return job_id bigint: ascending.
select j.job_id from unnest({schema}.scrub_jobs($jobs::bigint[], false, '{}')) as j (job_id) order by j.job_id
