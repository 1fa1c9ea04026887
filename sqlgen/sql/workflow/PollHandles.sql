-- As ReadHandles.sql, for callers that wait: a job or batch that is being retried is pending.
--
-- @param $handles text[]
-- @return {promise}
select {promise}
  from {schema}.read_promises(case set_config('awa.waiting', 'on', true) when 'on' then $handles::text[] end) as p
 order by p.job_id, p.name collate "C"
