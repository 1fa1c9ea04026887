-- Deletes rows from retryable history, with or without a body, and appends their negative deltas in
-- the rows' own slots (R026-22). It then removes the jobs' data from all other rows.
--
-- @param {wanted_rows}
-- @return job_id bigint, lane_id bigint: by job.
with {wanted_rows},
removed as (
  delete from {schema}.done_entries d
   using wanted w
   where d.ready_slot = w.ready_slot and d.lane_id = w.lane_id and d.lane_seq = w.lane_seq
     and d.job_id = w.job_id
  returning d.ready_slot, d.ready_generation, d.lane_id, d.job_id, d.state, d.kind, d.run_lease
),
{append_removed}
select job_id, lane_id
  from removed
 where (select {schema}.scrub_jobs(
                 array(select r.job_id from removed r), true,
                 array(select distinct r.kind::text from removed r where r.run_lease > (r.state = 'completed')::int))) is not null
 order by job_id, lane_id
