-- Locks the distinct unique keys $keys of the completed jobs $jobs to the end of the transaction, and finds those
-- that other jobs hold. It waits for no producer.
--
-- @param $jobs bigint[], $keys bytea[]
-- @return {RetakeKeys}
with taken as materialized (
  select t.key, t.job_id from {schema}.retake_keys($keys::bytea[]) as t (key, job_id)
)
select k.job_id, k.key, t.key is not null as is_taken, t.job_id as holder
  from unnest($jobs::bigint[], $keys::bytea[]) as k (job_id, key)
  left join taken t on t.key = k.key
 order by k.job_id
