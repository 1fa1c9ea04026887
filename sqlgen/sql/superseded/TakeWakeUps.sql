-- Deletes up to $1 bigint wake-ups that no other session is serving. This fires the trigger redirect_watches.
--
-- Columns: job_id bigint, distinct and ascending.
with taken as (
  delete from {schema}.wake_ups u
   where u.ctid = any (array(select f.ctid from {schema}.wake_ups f where f.{heap_scan} limit $1 for update skip locked))
  returning u.job_ids
)
select distinct j.job_id from taken t cross join lateral unnest(t.job_ids) as j (job_id) order by 1
