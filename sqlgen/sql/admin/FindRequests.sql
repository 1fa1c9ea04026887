-- Finds requests of callers that wait, oldest first. Planned each time: the table is empty, or somebody has asked for much.
--
-- @return request_id bigint, verb text, job_id bigint, grace_us bigint, is_automatic boolean: grace_us is NULL unless the verb is
--   'cancel'.

-- [first] Of each job only its first one.
-- @param $after bigint: only requests beyond this one.
-- @param $limit bigint: rows at most.
select r.request_id, r.verb, r.job_id, r.grace_us, r.is_deliberate is false as is_automatic
  from {schema}.requests r
 where r.request_id > $after
   and not exists (select from {schema}.requests e where e.job_id = r.job_id and e.request_id < r.request_id)
 order by r.request_id
 limit $limit

-- [jobs]
-- @param $jobs bigint[]
select r.request_id, r.verb, r.job_id, r.grace_us, r.is_deliberate is false as is_automatic
  from {schema}.requests r
 where r.job_id = any ($jobs::bigint[])
 order by r.request_id
