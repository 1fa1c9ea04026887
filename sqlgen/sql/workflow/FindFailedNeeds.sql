-- Finds the first parent of each of $jobs that failed or was cancelled.
--
-- @param $jobs bigint[]
-- @return job_id bigint, on_job bigint: no row if there is none.
select a.job_id, f.on_job
  from unnest($jobs::bigint[]) as a (job_id)
 cross join lateral (select n.on_job from {schema}.needs n
                      where n.job_id = a.job_id and n.gates
                        and (select p.outcome <> 'completed' from {schema}.promises p where p.job_id = n.on_job and p.name = '')
                      order by n.on_job limit 1) as f
 order by a.job_id
