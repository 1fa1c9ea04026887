-- Finds the first $limit jobs from $first to $last that hold a unique key for a period or forever. Such a job
-- doesn't store its key, and keys have no index by job, so this reads the whole table. A row with `jobs` is a token.
--
-- @param $first bigint, $last bigint, $limit bigint
-- @return job_id bigint: ascending.
select distinct k.job_id
  from {schema}.job_keys k
 where k.{heap_scan} and k.job_id between $first::bigint and $last::bigint and k.jobs is null and k.free_at > clock_timestamp()
 order by k.job_id
 limit $limit::bigint
