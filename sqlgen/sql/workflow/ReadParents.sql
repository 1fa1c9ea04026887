-- Reads up to $limit of the jobs and batches that gate $job, by id.
--
-- @param $job bigint, $limit bigint
-- @return {promise}: without results.
select {promise}
  from (select n.on_job from {schema}.needs n where n.job_id = $job and n.gates order by n.on_job limit $limit) as n
 cross join lateral (select p.job_id, p.name, p.kind, p.secret, p.outcome, null::jsonb as value, p.deadline
                       from {schema}.promises p
                      where p.job_id = n.on_job and p.name = ''
                     offset 0) as p
 order by p.job_id
