-- Fails with SQLSTATE 40001 if the server's history has another identity, or if the claim has expired.
-- $1 bigint: the identity. $2 timestamptz: the expiry. NULL skips a check.
--
-- Columns: now timestamptz.
select * from {schema}.confirm_claim($1, $2)
