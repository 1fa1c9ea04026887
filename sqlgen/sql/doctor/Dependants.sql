-- Looks for dependants that their parents have stopped, although none of those is failed or cancelled any more.
select count(*) as jobs, (array_agg(s.job_id order by s.job_id))[1:20] as first
  from (select d.job_id
          from {schema}.promises d
          join {schema}.needs n on n.job_id = d.job_id and n.gates
          left join {schema}.promises p on p.job_id = n.on_job and p.name = ''
         where d.name = '' and d.body is not null and d.outcome = 'cancelled'
         group by d.job_id
        having bool_and(p.job_id is not null and coalesce(p.outcome, 'completed') = 'completed')) as s
having count(*) > 0
