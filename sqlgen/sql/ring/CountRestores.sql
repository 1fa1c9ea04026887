-- Counts the pruned jobs that were restored from their kept bodies, as the function restored_counts does for one queue.
--
-- @return queue text, restored bigint: by queue. A queue without restores has no row.
select l.queue, sum(c.failed + c.cancelled)::bigint as restored
  from {schema}.queue_restored_counts c
 cross join lateral (select l.queue from {schema}.queue_lanes l where l.lane_id = c.lane_id offset 0) as l
 where c.{heap_scan}
 group by l.queue
 order by l.queue collate "C"
