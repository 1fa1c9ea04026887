-- Deletes what limited claims derived from a queue's settings.
--
-- @param $queue text
-- @param $removed_at bigint: the version of the settings whose removal is complete, or NULL if the flow is only rebuilt. Groups
--   then keep the rate that they have spent.
with groups as (delete from {schema}.flow_groups g where g.queue = $queue returning g.*),
spent as (
  insert into {schema}.flow_groups (revision, running, level, level_at, turn, servings, lines, queue, group_name)
  select g.revision, 0, g.level, g.level_at, 0, 0, array_fill(0::bigint, array[cardinality(g.lines)]), g.queue, g.group_name
    from groups g
   where g.level > 0 and $removed_at::bigint is null
),
orders as (delete from {schema}.flow_orders o where o.queue = $queue),
attempts as (delete from {schema}.flow_attempts a where a.queue = $queue),
flow as (delete from {schema}.flow_queues f where f.queue = $queue and $removed_at::bigint is not null)
delete from {schema}.queue_limits q where q.queue = $queue and q.version = $removed_at::bigint
