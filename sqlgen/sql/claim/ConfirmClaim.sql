-- Fails with SQLSTATE 40001 if the server's history has another identity, or if the claim has expired.
--
-- @param $history bigint, $expires timestamptz: the identity and the expiry. NULL skips a check.
-- @return now timestamptz
select * from {schema}.confirm_claim($history, $expires)
