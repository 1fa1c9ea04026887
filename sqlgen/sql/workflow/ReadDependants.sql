-- Reads up to $limit of the jobs and batches that $job gates, by id.
--
-- @param $job bigint, $limit bigint
-- @return {promise}: without results.
select {promise}
  from (select n.job_id
          from (select n.job_id from {schema}.needs n where n.on_job = $job and n.gates offset 0) as n
         order by n.job_id limit $limit) as n
 cross join lateral (select p.job_id, p.name, p.kind, p.secret, p.outcome, null::jsonb as value, p.deadline
                       from {schema}.promises p
                      where p.job_id = n.job_id and p.name = ''
                     offset 0) as p
 order by p.job_id
