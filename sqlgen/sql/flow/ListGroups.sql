-- $1 text: the queue. $2 text: the first name. $3 bigint: groups at most.
-- Columns, ascending: group_name text.
select g.group_name
  from {schema}.flow_groups g
 where g.queue = $1 and g.group_name >= $2
 order by g.group_name
 limit (select $3::bigint)
