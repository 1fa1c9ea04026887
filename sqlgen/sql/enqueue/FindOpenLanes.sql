-- Finds a queue's lanes, unless it is marked as removed.
-- $1 text: the queue.
--
-- Columns: lane_id bigint, priority smallint, enqueue_shard smallint; by priority and shard.
select l.lane_id, l.priority, l.enqueue_shard
  from {schema}.queue_lanes l
 where l.queue operator(pg_catalog.=) $1
   and not exists (select from {schema}.removed_queues r where r.queue operator(pg_catalog.=) $1)
 order by l.priority, l.enqueue_shard
