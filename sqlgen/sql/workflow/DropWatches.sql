-- Deletes the watches of $jobs, unless the job is still deferred with the watch's run lease: a concurrent move replaces
-- the row, so ResumeJobs.sql can miss it.
--
-- @param $jobs bigint[]
-- @return job_id bigint: the promises' jobs of the watches that remain, ascending.
with kept as materialized (
  select w.job_id, w.on_job
    from {schema}.watches w
   where w.job_id = any ($jobs::bigint[])
     and w.run_lease = (select case when d.flow_queue is null then d.run_lease end from {deferred_by_id}
                         where d.job_id between w.job_id and w.job_id order by d.job_id limit 1)
),
dropped as (
  delete from {schema}.watches w where w.job_id = any ($jobs::bigint[]) and w.job_id <> all (array(select k.job_id from kept k))
)
select distinct k.on_job as job_id from kept k order by 1
