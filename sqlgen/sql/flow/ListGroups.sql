-- @param $queue text
-- @param $from text: the first name.
-- @param $limit bigint: groups at most.
-- @return group_name text: ascending.
select g.group_name
  from {schema}.flow_groups g
 where g.queue = $queue and g.group_name >= $from
 order by g.group_name
 limit (select $limit::bigint)
