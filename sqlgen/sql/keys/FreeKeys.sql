-- Lets those of the unique keys that are held for a time be held only until their jobs have ended, in every period.
--
-- @param $keys bytea[]
-- @return key bytea, job_id bigint: by key.
with freed as (
  update {schema}.job_keys k
     set until = 'done', free_at = null
   where k.key = any (array(select j.key
                              from unnest($keys::bytea[]) as d (digest)
                             cross join lateral (select j.key from {schema}.job_keys j where {is_row_of_key} offset 0) as j))
     and k.free_at > clock_timestamp() and k.jobs is null
  returning k.key, k.job_id
)
select f.key, f.job_id from freed f order by f.key
