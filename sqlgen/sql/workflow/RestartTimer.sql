-- Takes the sleep, signal or wait $name of $job off the list that reopen_jobs has stored, and clears its deadline and any timeout.
-- It changes nothing if the name is not listed, so one retry restarts a timer once.
--
-- @param $job bigint, $name text
with listed as (
  update {schema}.promises l set value = l.value - $name::text
   where l.job_id = $job and l.name = E'\x1ftimers\x1fread' and l.value ? $name
  returning l.job_id
)
update {schema}.promises p set deadline = null, outcome = null, settled_at = null
 where p.job_id = $job and p.name = $name and (p.outcome is null or p.outcome = 'timed_out') and exists (select from listed)
