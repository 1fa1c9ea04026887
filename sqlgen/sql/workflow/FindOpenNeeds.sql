-- Finds an unsettled need that gates each of $jobs: the first one after the id in $after, or else the first of
-- all. So a batch's members are read once as its watch advances, and once more before it finishes.
--
-- @param $jobs bigint[], $after bigint[]
-- @return job_id bigint, on_job bigint: no row if all are settled.
select f.job_id, f.on_job
  from (select a.job_id,
               coalesce((select n.on_job from {schema}.needs n
                          where n.job_id = a.job_id and n.on_job > a.after and n.gates
                            and (select p.outcome is null from {schema}.promises p where p.job_id = n.on_job and p.name = '')
                          order by n.on_job limit 1),
                        (select n.on_job from {schema}.needs n
                          where n.job_id = a.job_id and n.on_job <= a.after and n.gates
                            and (select p.outcome is null from {schema}.promises p where p.job_id = n.on_job and p.name = '')
                          order by n.on_job limit 1)) as on_job
          from unnest($jobs::bigint[], $after::bigint[]) as a (job_id, after)
        offset 0) as f
 where f.on_job is not null
 order by f.job_id
