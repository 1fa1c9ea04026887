-- Takes unique keys and a token, and enqueues the jobs whose keys are free. It may run in a caller's transaction, or outside any.
-- $lanes bigint[]: lanes. $kinds text[]: kinds. $args jsonb[]: args. $max_attempts smallint[]: attempts given. $payloads jsonb[]: payloads or NULL.
-- $run_at timestamptz[]: when they are due; NULL for now. $keys bytea[]: their keys, or NULL; only those with a period may repeat.
-- $untils text[]: how each key is held.
-- $periods_us bigint[]: for keys held until a time, the period in microseconds; NULL for ever.
-- $token bytea: the token, or NULL. $digest bytea: a digest of the jobs. $token_us bigint: the token's lifetime in microseconds.
-- $places bigint[]: for each id that a repeated call returns, the job's place from 1.
-- $wait_ms bigint: milliseconds to wait for each key. $shares bool: whether to share-lock held keys that coalesce jobs.
--
-- One row. jobs bigint[], is_new bool[]: for each job its id or its key's holder. xid bytea: NULL if no job is new.
-- known bytea: if the token exists, the digest stored with it; `jobs` then has the stored ids.
-- isolation text: the transaction's level if it is stricter than READ COMMITTED; nothing is done then.
-- Parameters: lanes kinds args max_attempts payloads run_at keys untils periods_us token digest token_us places wait_ms
-- Parameters: shares
select e.jobs, e.is_new, pg_catalog.xid8send(e.xid) as xid, e.known, e.isolation
  from {schema}.enqueue_unique($lanes, $kinds, $args, $max_attempts, $payloads, $run_at, $keys, $untils, $periods_us, $token, $digest, $token_us, $places, $wait_ms, $shares) as e
