-- Clears a declared queue's mark of removal if a job has arrived since.
--
-- @param $queue text
-- @return locked boolean: whether the queue accepts jobs.
select {schema}.reopen_queue($queue::text) as locked
