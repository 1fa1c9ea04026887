-- Reads the queues that are marked as removed.
--
-- @return queue text, finished bigint: by queue.
select r.queue, r.finished from {schema}.removed_queues r order by r.queue
