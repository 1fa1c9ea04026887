-- Finds the jobs that hold unique keys, or run and have given them free. Each period that is held has a row of its own.
--
-- @param $keys bytea[]
-- @return key bytea, job_id bigint: by key.
select h.key, h.job_id from {schema}.key_holders($keys::bytea[], 'runs') as h order by h.key
