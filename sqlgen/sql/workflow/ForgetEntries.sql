-- Deletes the promises $2 text[] of the job $1 bigint.
--
-- Columns: job_id bigint, ascending: the jobs and batches that they waited for.
with forgotten as (
  delete from {schema}.promises p where p.job_id = $1 and p.name = any ($2::text[]) returning p.awaited
)
select distinct f.awaited as job_id from forgotten f where f.awaited is not null order by 1
