-- Sets when registrations are next reviewed.
--
-- @param $jobs bigint[], $until timestamptz[]
update {schema}.promises p
   set check_at = ($until::timestamptz[])[array_position($jobs::bigint[], p.job_id)]
 where p.job_id = any ($jobs::bigint[]) and p.name = ''
