-- Waits for open transactions that rely on a job to see their changes, and fails with a lock timeout if one stays open.
-- $1 bytea: the job's unique key. $2 bigint: the job. $3 bigint: milliseconds to wait.
select {schema}.await_producers($1::bytea, $2::bigint, $3::bigint)::text as awaited
