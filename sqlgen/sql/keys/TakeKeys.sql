-- Finds the jobs that hold unique keys, and locks the other keys for the rest of the transaction; waits for others that
-- have locked them. $1 bytea[]: the keys. $2 bigint: milliseconds to wait for each key, at most.
--
-- Columns: key bytea, job_id bigint; by key.
select h.key, h.job_id from {schema}.take_keys($1::bytea[], $2::bigint) as h order by h.key
