-- Looks for failed workflows that have seen failures of other jobs since their last step, although none of those jobs is failed or
-- cancelled any more. It examines only the newest failed jobs, so that it stays fast after an outage. A workflow
-- whose failure hook has run may have compensated, and is meant to stay failed.
select j.job_id as job
  from (select d.job_id from {schema}.done_entries d where d.state = 'failed' order by d.job_id desc limit 5000) as j
 cross join lateral (select max(s.settled_at) as last_step from {schema}.promises s where s.job_id = j.job_id and s.kind = 'step') as own
 where (select bool_and(p.job_id is not null and coalesce(p.outcome, 'completed') = 'completed')
          from {schema}.promises w
          left join lateral (select p.* from {schema}.promises p where p.job_id = w.awaited and p.name = '' offset 0) as p on true
         where w.job_id = j.job_id and w.kind = 'wait' and w.outcome in ('failed', 'cancelled')
           and w.settled_at >= coalesce(own.last_step, '-infinity'))
   and (select h.has_run_hook from {schema}.promises h where h.job_id = j.job_id and h.name = '') is not true
 order by j.job_id desc
 limit 200
