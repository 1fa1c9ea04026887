-- Reads the jobs that a call with a token was given, and those that it returned.
--
-- @param $token bytea
-- @return digest bytea, jobs bigint[]: no row if the token is unknown or its time is over.
select t.digest, t.jobs from {schema}.read_token($token::bytea) as t
