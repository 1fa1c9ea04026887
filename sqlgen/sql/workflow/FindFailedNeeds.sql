-- Finds the first parent of each of $jobs that failed or was cancelled, unless it was retried before v057.
--
-- @param $jobs bigint[]
-- @return job_id bigint, on_job bigint: no row if there is none.
with failed as materialized (
  select a.job_id, f.on_job
    from unnest($jobs::bigint[]) as a (job_id)
   cross join lateral (select n.on_job from {schema}.needs n
                        where n.job_id = a.job_id and n.gates
                          and (select p.outcome <> 'completed' from {schema}.promises p where p.job_id = n.on_job and p.name = '')
                        order by n.on_job limit 1) as f
),
ended as materialized (
  select p.on_job
    from (select distinct f.on_job from failed f offset 0) as p
   where coalesce({schema}.job_state(p.on_job), 'failed') in ('failed', 'cancelled')
)
select f.job_id, f.on_job from failed f join ended e using (on_job) order by f.job_id
