-- The queue's row orders declarations, even if the queue has no limits. The row of its limits orders them with operators' changes.
--
-- @param $queue text
with queue as materialized (select q.queue from {schema}.queues q where q.queue = $queue::text for no key update)
select from {schema}.queue_limits l where l.queue = $queue::text and exists (select from queue) for update of l
