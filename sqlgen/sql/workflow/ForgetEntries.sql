-- Deletes the promises $names of the job $job.
--
-- @param $job bigint, $names text[]
-- @return job_id bigint: the jobs and batches that they waited for, ascending.
with forgotten as (
  delete from {schema}.promises p where p.job_id = $job and p.name = any ($names::text[]) returning p.awaited
)
select distinct f.awaited as job_id from forgotten f where f.awaited is not null order by 1
