-- Locks the registrations of the jobs $jobs, and finds those that somebody has cancelled, or has asked to cancel.
-- A later cancellation waits to record itself, so it finds the job as the transaction leaves it.
--
-- @param $jobs bigint[]
-- @return job_id bigint: ascending.
with locked as materialized (
  select l.job_id, l.secret, l.outcome, l.is_deliberate from {schema}.promises l
   where l.job_id = any ($jobs::bigint[]) and l.name = ''
   order by l.job_id
     for no key update
)
select p.job_id from locked p where {is_deliberate} order by p.job_id
