-- Whether the queue $queue has groups.
exists (select from {schema}.queue_limits q where q.queue = $queue and q.group_by is not null)
