-- Deletes up to $limit wake-ups that no other session is serving. This fires the trigger redirect_watches.
--
-- @param $limit bigint
-- @return job_ids bigint[]: distinct and ascending.
-- @return is_full boolean
with taken as (
  delete from {schema}.wake_ups u
   where u.ctid = any (array(select f.ctid from {schema}.wake_ups f where f.{heap_scan} limit $limit::bigint for update skip locked))
  returning u.job_ids
)
select array(select distinct j.job_id from taken t cross join lateral unnest(t.job_ids) as j (job_id) order by 1) as job_ids,
       (select count(*) from taken) = $limit as is_full
