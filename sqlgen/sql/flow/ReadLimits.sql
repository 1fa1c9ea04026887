-- @return queue text: ascending.
-- @return {limit_columns}
-- @return active_at timestamptz: or NULL.
select q.queue, {limit_columns},
       (select f.read_at from {schema}.flow_queues f where f.queue = q.queue order by f.revision desc limit 1) as active_at
  from {schema}.queue_limits q
 order by q.queue
