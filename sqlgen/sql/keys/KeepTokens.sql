-- Lets each of $jobs hold one of the tokens $keys, which this transaction has taken, for $token_us
-- microseconds. Nothing compares the digests of these tokens, so each is its own.
--
-- @param $jobs bigint[], $keys bytea[], $token_us bigint
select count({schema}.keep_token(t.token, t.token, $token_us::bigint, array[t.job_id])) as tokens
  from unnest($jobs::bigint[], $keys::bytea[]) as t (job_id, token)
