-- Finds the jobs that hold unique keys, and locks the other keys for the rest of the transaction; waits for others that
-- have locked them.
--
-- @param $keys bytea[]
-- @param $wait_ms bigint: milliseconds to wait for each key, at most.
-- @return key bytea, job_id bigint: by key.
select h.key, h.job_id from {schema}.take_keys($keys::bytea[], $wait_ms::bigint) as h order by h.key
