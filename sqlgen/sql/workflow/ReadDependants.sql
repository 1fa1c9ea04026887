-- Reads up to $2 bigint of the jobs and batches that $1 bigint gates, by id. Columns: see leaf/promise.sql, without results.
select {promise}
  from (select n.job_id
          from (select n.job_id from {schema}.needs n where n.on_job = $1 and n.gates offset 0) as n
         order by n.job_id limit $2) as n
 cross join lateral (select p.job_id, p.name, p.kind, p.secret, p.outcome, null::jsonb as value, p.deadline
                       from {schema}.promises p
                      where p.job_id = n.job_id and p.name = ''
                     offset 0) as p
 order by p.job_id
