-- Finds a queue's lanes, unless it is marked as removed.
--
-- @param $queue text
-- @return lane_id bigint, priority smallint, enqueue_shard smallint: by priority and shard.
select l.lane_id, l.priority, l.enqueue_shard
  from {schema}.queue_lanes l
 where l.queue operator(pg_catalog.=) $queue
   and not exists (select from {schema}.removed_queues r where r.queue operator(pg_catalog.=) $queue)
 order by l.priority, l.enqueue_shard
