-- Columns, in at most one row: leaf/limit_columns.sql.
--
-- Parameters: queue
select {limit_columns}
  from (select d.*, false as is_removed from {schema}.declared_limits d where d.queue = $queue::text) as q
