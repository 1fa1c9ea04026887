-- Finds the jobs that hold unique keys, or run and have given them free. $1 bytea[]: the keys. Each period that is held has a
-- row of its own.
--
-- Columns: key bytea, job_id bigint; by key.
select h.key, h.job_id from {schema}.key_holders($1::bytea[], 'runs') as h order by h.key
