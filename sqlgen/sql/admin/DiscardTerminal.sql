-- Deletes rows from retryable history, with or without a body, and appends their negative deltas in
-- the rows' own slots (R026-22). It closes the jobs' open signals, which they can no longer receive.
--
-- @param {wanted_rows}
-- @return job_id bigint, lane_id bigint: by job.
with {wanted_rows},
removed as (
  delete from {schema}.done_entries d
   using wanted w
   where d.ready_slot = w.ready_slot and d.lane_id = w.lane_id and d.lane_seq = w.lane_seq
     and d.job_id = w.job_id
  returning d.ready_slot, d.ready_generation, d.lane_id, d.job_id, d.state
),
closed as (
  update {schema}.promises p set outcome = 'cancelled', settled_at = statement_timestamp()
   where p.job_id = any (array(select r.job_id from removed r)) and p.kind = 'signal' and p.outcome is null
),
{append_removed}
select job_id, lane_id from removed order by job_id, lane_id
