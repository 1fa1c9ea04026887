-- Finds requests of callers that wait, oldest first. Planned each time: the table is empty, or somebody has asked for much.
--
-- Columns: request_id bigint, verb text, job_id bigint, grace_us bigint, which is NULL unless the verb is 'cancel', is_automatic bool.

-- [first] Of each job only its first one. $1 bigint: only those beyond this one. $2 bigint: rows at most.
select r.request_id, r.verb, r.job_id, r.grace_us, r.is_deliberate is false as is_automatic
  from {schema}.requests r
 where r.request_id > $1
   and not exists (select from {schema}.requests e where e.job_id = r.job_id and e.request_id < r.request_id)
 order by r.request_id
 limit $2

-- [jobs] $1 bigint[]: the jobs.
select r.request_id, r.verb, r.job_id, r.grace_us, r.is_deliberate is false as is_automatic
  from {schema}.requests r
 where r.job_id = any ($1::bigint[])
 order by r.request_id
