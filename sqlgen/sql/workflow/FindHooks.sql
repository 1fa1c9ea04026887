-- Finds those of the jobs and batches $jobs that have an unfired hook; if $on_cancel, a hook that a cancellation fires.
--
-- @param $jobs bigint[], $on_cancel boolean
-- @return job_id bigint: ascending.
select h.job_id
  from {schema}.failure_hooks h
 where h.job_id = any ($jobs::bigint[]) and (h.on_cancel or not $on_cancel::bool)
 order by h.job_id
