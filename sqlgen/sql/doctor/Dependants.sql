-- Looks for dependants that their parents have stopped, although none of those is failed or cancelled any more. A dependant that
-- somebody has cancelled is meant to stay so, and so is one whose failure hook has run and may have compensated.
select count(*) as jobs, (array_agg(s.job_id order by s.job_id))[1:20] as first
  from (select p.job_id
          from {schema}.promises p
          join {schema}.needs n on n.job_id = p.job_id and n.gates
          left join {schema}.promises t on t.job_id = n.on_job and t.name = ''
         where p.name = '' and p.body is not null and p.outcome = 'cancelled' and p.has_run_hook is not true
           and not {is_deliberate}
         group by p.job_id
        having bool_and(t.job_id is not null and coalesce(t.outcome, 'completed') = 'completed')) as s
having count(*) > 0
