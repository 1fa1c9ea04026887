-- Ends the sleeps that the scheduled jobs $jobs are due for at $to, or now if that is NULL.
--
-- @param $jobs bigint[], $to timestamptz
update {schema}.promises p
   set deadline = coalesce($to::timestamptz, statement_timestamp())
 where p.job_id = any ($jobs::bigint[]) and p.kind = 'sleep' and p.outcome is null
   and p.deadline <= (select case d.state when 'scheduled' then d.run_at end from {deferred_by_id}
                       where d.job_id between p.job_id and p.job_id order by d.job_id limit 1)
