-- Waits for open transactions that rely on a job to see their changes, and fails with a lock timeout if one stays open.
--
-- @param $key bytea: the job's unique key.
-- @param $job bigint
-- @param $wait_ms bigint: milliseconds to wait.
-- @return awaited text
select {schema}.await_producers($key::bytea, $job::bigint, $wait_ms::bigint)::text as awaited
