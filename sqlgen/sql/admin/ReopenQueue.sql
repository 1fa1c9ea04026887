-- Clears a declared queue's mark of removal if a job has arrived since.
-- $1 text: the queue. Columns: locked bool: whether the queue accepts jobs.
select {schema}.reopen_queue($1::text) as locked
