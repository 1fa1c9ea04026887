-- Reads the promise that the suspended job $job watches.
--
-- @param $job bigint
-- @return {promise}: in one row or none.
select {promise}
  from (select d.* {deferred_job}) as d
  join {schema}.watches a on a.job_id = $job
 cross join lateral (select p.* from {schema}.promises p where p.job_id = a.on_job and p.name = a.on_name offset 0) as p
 where {is_suspended}
