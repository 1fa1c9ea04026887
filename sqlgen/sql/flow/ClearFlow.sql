-- Deletes what limited claims derived from a queue's settings. $1 text: the queue. $2 bigint: the version of the settings whose
-- removal is complete, or NULL if the flow is only rebuilt.
with groups as (delete from {schema}.flow_groups g where g.queue = $1),
orders as (delete from {schema}.flow_orders o where o.queue = $1),
attempts as (delete from {schema}.flow_attempts a where a.queue = $1),
flow as (delete from {schema}.flow_queues f where f.queue = $1 and $2::bigint is not null)
delete from {schema}.queue_limits q where q.queue = $1 and q.version = $2::bigint
