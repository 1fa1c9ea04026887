-- Finds those of the jobs $jobs that MarkDeliberate.sql would change.
--
-- @param $jobs bigint[]
-- @return job_id bigint: ascending.
select p.job_id from {schema}.promises p
 where p.job_id = any ($jobs::bigint[]) and p.name = '' and p.kind = 'job' and p.secret is not null
   and coalesce(p.outcome, 'cancelled') = 'cancelled' and p.is_deliberate is null
 order by p.job_id
