-- Creates a queue and its lanes if they are missing, a lane for each priority and shard. Asking for
-- fewer shards than exist changes nothing: jobs may be in them.
--
-- Rows that existed when the statement began are left untouched. Rows that another session has created since
-- conflict and are updated to themselves: only then does RETURNING include them. Series go through arrays,
-- because the planner expects a series to be so long that the server would compile the statement.
--
-- @param $queue text, $shards smallint, $last_priority smallint
-- @return lane_id bigint, priority smallint, enqueue_shard smallint: by priority and shard.
with queue as (
  insert into {schema}.queues as q (queue, shards)
  select $queue::text, $shards::smallint
   where not exists (select from {schema}.queues p where p.queue = $queue::text and p.shards >= $shards::smallint)
      on conflict (queue) do update set shards = greatest(q.shards, excluded.shards)
  returning q.queue
),
made as (
  insert into {schema}.queue_lanes as l (queue, priority, enqueue_shard)
  select $queue::text, p.priority, s.shard
    from unnest(array(select generate_series(1, $last_priority::smallint))) as p (priority)
   cross join unnest(array(select generate_series(0, $shards::smallint - 1))) as s (shard)
   where not exists (select from {schema}.queue_lanes o
                     where o.queue = $queue::text and o.priority = p.priority and o.enqueue_shard = s.shard)
   order by p.priority, s.shard
      on conflict (queue, priority, enqueue_shard) do update set queue = excluded.queue
  returning l.lane_id, l.priority, l.enqueue_shard
)
select lane_id, priority, enqueue_shard from made
 union all
select lane_id, priority, enqueue_shard from {schema}.queue_lanes where queue = $queue::text
 order by priority, enqueue_shard
