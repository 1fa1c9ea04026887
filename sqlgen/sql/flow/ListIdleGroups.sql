-- @param $queue text
-- @param $from bigint, $to bigint: the first and the last time of expiry.
-- @param $limit bigint: groups at most.
-- @return group_name text: by expiry.
select g.group_name
  from {schema}.flow_groups g
 where g.queue = $queue and g.expires between $from::bigint and $to::bigint
 order by g.expires
 limit (select $limit::bigint)
