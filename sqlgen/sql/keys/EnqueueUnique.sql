-- Takes unique keys and a token, and enqueues the jobs whose keys are free. It may run in a caller's transaction, or outside any.
--
-- @param {keyed_jobs}: only keys with a period may repeat.
-- @param $token bytea: or NULL.
-- @param $digest bytea: a digest of the jobs.
-- @param $token_us bigint: the token's lifetime in microseconds.
-- @param $places bigint[]: for each id that a repeated call returns, the job's place from 1.
-- @param $wait_ms bigint: milliseconds to wait for each key.
-- @param $shares boolean: whether to share-lock held keys that coalesce jobs.
-- @return jobs bigint[], is_new boolean[]: in one row, for each job its id or its key's holder.
-- @return xid bytea: NULL if no job is new.
-- @return known bytea: if the token exists, the digest stored with it; `jobs` then has the stored ids.
-- @return isolation text: the transaction's level if it is stricter than READ COMMITTED; nothing is done then.
select e.jobs, e.is_new, pg_catalog.xid8send(e.xid) as xid, e.known, e.isolation
  from {schema}.enqueue_unique($lanes, $kinds, $args, $max_attempts, $payloads, $run_at, $keys, $untils, $periods_us, $token, $digest, $token_us, $places, $wait_ms, $shares) as e
