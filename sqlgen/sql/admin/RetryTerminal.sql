-- Moves rows of retryable history to fresh positions of their lanes in the open segment, ordered by job,
-- due now and with attempt 0; the run lease counts on (R026-19, H52). Rows that are gone, or whose body
-- is missing, are left out. Negative deltas are appended in the rows' old slots (R026-22). The jobs' outcomes are
-- pending again, and a job that was the head of an ordering key joins the back.
--
-- @param {wanted_rows}, {retry_removed}
-- @param $keyed boolean: whether to take the jobs with unique keys, which the transaction has locked, or the others.
-- @return job_id bigint, lane_id bigint: by job.
with {wanted_rows},
removed as (
  delete from {schema}.done_entries d
   using wanted w
   where d.ready_slot = w.ready_slot and d.lane_id = w.lane_id and d.lane_seq = w.lane_seq
     and d.job_id = w.job_id and w.args is not null
     and ({holds_again} is not null) = $keyed
  returning d.ready_slot, d.ready_generation, d.lane_id, d.job_id, d.run_lease, d.state, d.kind,
            w.args, w.max_attempts, w.created_at, w.payload, w.unique_key, w.unique_states
),
{retry_removed}
