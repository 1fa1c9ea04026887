-- Counts the parked jobs of some lines. $1 to $5: as in ServeJobs.sql.
-- Columns, in the order of the lines: jobs bigint.
select (select count(*)
          from (select from {schema}.deferred_jobs r
                 where r.flow_queue = $1 and r.flow_group = a.group_name and r.flow_priority = a.priority and r.flow_number > a.after_number
                 order by r.flow_number
                 limit a.jobs) as r) as jobs
  from unnest((select $2::text[]), $3::smallint[], $4::bigint[], $5::bigint[]) with ordinality
       as a (group_name, priority, after_number, jobs, line)
 order by a.line
