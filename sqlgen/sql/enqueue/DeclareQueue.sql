-- Creates a queue and its lanes if they are missing, a lane for each priority and shard. Asking for
-- fewer shards than exist changes nothing: jobs may be in them.
-- $1 text: the queue. $2 smallint: its shards. $3 smallint: the last priority.
--
-- Columns: lane_id bigint, priority smallint, enqueue_shard smallint; by priority and shard.
--
-- Rows that existed when the statement began are left untouched. Rows that another session has created since
-- conflict and are updated to themselves: only then does RETURNING include them. Series go through arrays,
-- because the planner expects a series to be so long that the server would compile the statement.
with queue as (
  insert into {schema}.queues as q (queue, shards)
  select $1::text, $2::smallint
   where not exists (select from {schema}.queues p where p.queue = $1::text and p.shards >= $2::smallint)
      on conflict (queue) do update set shards = greatest(q.shards, excluded.shards)
  returning q.queue
),
made as (
  insert into {schema}.queue_lanes as l (queue, priority, enqueue_shard)
  select $1::text, p.priority, s.shard
    from unnest(array(select generate_series(1, $3::smallint))) as p (priority)
   cross join unnest(array(select generate_series(0, $2::smallint - 1))) as s (shard)
   where not exists (select from {schema}.queue_lanes o
                     where o.queue = $1::text and o.priority = p.priority and o.enqueue_shard = s.shard)
   order by p.priority, s.shard
      on conflict (queue, priority, enqueue_shard) do update set queue = excluded.queue
  returning l.lane_id, l.priority, l.enqueue_shard
)
select lane_id, priority, enqueue_shard from made
 union all
select lane_id, priority, enqueue_shard from {schema}.queue_lanes where queue = $1::text
 order by priority, enqueue_shard
