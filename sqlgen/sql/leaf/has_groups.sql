-- Whether the queue $1 has groups.
exists (select from {schema}.queue_limits q where q.queue = $1 and q.group_by is not null)
