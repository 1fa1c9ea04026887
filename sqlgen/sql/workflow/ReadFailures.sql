-- Reads the failures that the jobs $jobs replay: those of steps, and those that a wait has copied before a later step.
--
-- @param $jobs bigint[]
-- @return {promise}: by job and name.
select {promise}
  from (select e.*, max(e.settled_at) filter (where e.kind = 'step') over (partition by e.job_id) as last_step
          from {schema}.promises e
         where e.job_id = any ($jobs::bigint[])) as p
 where strpos(p.name, E'\tfailure ') > 0 or p.kind = 'wait' and p.outcome in ('failed', 'cancelled') and p.settled_at < p.last_step
 order by p.job_id, p.name
