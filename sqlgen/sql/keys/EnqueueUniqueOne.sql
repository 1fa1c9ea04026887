-- EnqueueUnique.sql for one job whose key has no period, without a token.
--
-- @param $lane bigint, $kind text, $args jsonb, $max_attempts smallint, $payload jsonb
-- @param $run_at timestamptz: NULL for now.
-- @param $key bytea, $until text
-- @param $wait_ms bigint, $shares boolean
-- @return ids bigint[]: the new job's id and the transaction's, or only the id of the key's holder. NULL if nothing was done, because
--   the isolation level is stricter than READ COMMITTED.
-- @return isolation text
select {schema}.enqueue_with_key($lane, $kind, $args, $max_attempts, $payload, $run_at, $key, $until, $wait_ms, $shares) as ids,
       pg_catalog.current_setting('transaction_isolation') as isolation
