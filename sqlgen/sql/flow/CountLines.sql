-- Counts the parked jobs of some lines.
--
-- @param $queue text
-- @param $groups text[], $priorities smallint[], $cursors bigint[]: of each line.
-- @param $limits bigint[]: jobs at most, of each line.
-- @return jobs bigint: in the order of the lines.
select (select count(*)
          from (select from {schema}.deferred_jobs r
                 where r.flow_queue = $queue and r.flow_group = a.group_name and r.flow_priority = a.priority and r.flow_number > a.after_number
                 order by r.flow_number
                 limit a.jobs) as r) as jobs
  from unnest((select $groups::text[]), $priorities::smallint[], $cursors::bigint[], $limits::bigint[]) with ordinality
       as a (group_name, priority, after_number, jobs, line)
 order by a.line
