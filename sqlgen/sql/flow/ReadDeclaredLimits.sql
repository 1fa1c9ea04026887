-- @param $queue text
-- @return {limit_columns}: in at most one row.
select {limit_columns}
  from (select d.*, false as is_removed from {schema}.declared_limits d where d.queue = $queue::text) as q
