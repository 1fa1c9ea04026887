-- Finds those of the jobs and batches $jobs bigint[] that have an unfired hook; if $on_cancel bool, a hook that a cancellation fires.
--
-- Parameters: jobs on_cancel
-- Columns, ascending: job_id bigint.
select h.job_id
  from {schema}.failure_hooks h
 where h.job_id = any ($jobs::bigint[]) and (h.on_cancel or not $on_cancel::bool)
 order by h.job_id
