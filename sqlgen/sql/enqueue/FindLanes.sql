-- @param $queue text
-- @return lane_id bigint, priority smallint, enqueue_shard smallint: by priority and shard.
select lane_id, priority, enqueue_shard
  from {schema}.queue_lanes
 where queue operator(pg_catalog.=) $queue
 order by priority, enqueue_shard
