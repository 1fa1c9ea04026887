-- Lets each of $jobs bigint[] hold one of the tokens $keys bytea[], which this transaction has taken, for $token_us bigint
-- microseconds. Nothing compares the digests of these tokens, so each is its own.
--
-- Parameters: jobs keys token_us
select count({schema}.keep_token(t.token, t.token, $token_us::bigint, array[t.job_id])) as tokens
  from unnest($jobs::bigint[], $keys::bytea[]) as t (job_id, token)
