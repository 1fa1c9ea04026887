-- As RetryTerminal.sql, for jobs with or without unique keys. The transaction has locked the keys.
--
-- @param {wanted_rows}, {retry_removed}
-- @return job_id bigint, lane_id bigint: by job.
with {wanted_rows},
removed as (
  delete from {schema}.done_entries d
   using wanted w
   where d.ready_slot = w.ready_slot and d.lane_id = w.lane_id and d.lane_seq = w.lane_seq
     and d.job_id = w.job_id and w.args is not null
  returning d.ready_slot, d.ready_generation, d.lane_id, d.job_id, d.run_lease, d.state, d.kind,
            w.args, w.max_attempts, w.created_at, w.payload, w.unique_key, w.unique_states
),
{retry_removed}
