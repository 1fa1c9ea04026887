-- The queues that plain claims must leave alone: paused ones, with an empty name for all, and limited ones.
(select p.queue from {schema}.pauses p where p.until > statement_timestamp() and p.{heap_scan}
  union all
 select q.queue::text collate "default" from {schema}.queue_limits q where q.{heap_scan}
 offset 0)
