-- $1 text: the queue. $2 and $3 bigint: the first and the last time of expiry. $4 bigint: groups at most.
-- Columns, by expiry: group_name text.
select g.group_name
  from {schema}.flow_groups g
 where g.queue = $1 and g.expires between $2::bigint and $3::bigint
 order by g.expires
 limit (select $4::bigint)
