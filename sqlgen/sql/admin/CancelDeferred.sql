-- Deletes a deferred job and writes its wide cancelled row at a fresh position in the open segment,
-- with its delta (R026-18).
--
-- @param $job bigint
-- @return job_id bigint, lane_id bigint: in one row or none.
with taken as (
  delete from {schema}.deferred_jobs j where j.ctid = (select d.ctid {deferred_job}) returning j.*
), written as (
  insert into {schema}.done_entries
         (ready_slot, attempt, max_attempts, ready_generation, lane_id, lane_seq, job_id, run_lease,
          attempted_at, finalized_at, run_at, created_at, state, kind, args, payload, unique_key,
          unique_states)
  select s.current_slot, j.attempt, j.max_attempts, s.generation, j.lane_id,
         case when pg_current_xact_id() is not null then nextval({position_seq}) end, j.job_id, j.run_lease,
         j.attempted_at, statement_timestamp(), coalesce(j.due_at, j.run_at), j.created_at, 'cancelled', j.kind, j.args, j.payload,
         j.unique_key, j.unique_states
    from taken j
    -- Without an open slot the value is NULL, which no partition accepts: an error, not a lost job.
    left join {schema}.queue_ring_state s on true
  returning ready_slot, ready_generation, lane_id, job_id, state
),
{append_written}
select job_id, lane_id from written
