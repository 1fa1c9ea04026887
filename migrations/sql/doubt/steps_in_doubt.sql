-- The names of the steps of the job `j.job_id` that have no value, and a doubt marker or a try that did not certainly fail.
select s.name
  from {schema}.promises e
 cross join lateral (select split_part(e.name, chr(31), 1) as name, split_part(e.name, chr(31), 2) as part) as s
 where e.job_id = j.job_id
   and case when s.part like 'doubt %'
              or s.part like '% start'
                 and (select t.value ? 'failed' from {schema}.promises t
                       where t.job_id = e.job_id and t.name = left(e.name, -5) || 'end') is not true
            then (select true from {schema}.promises v where v.job_id = e.job_id and v.name = s.name) is null end
