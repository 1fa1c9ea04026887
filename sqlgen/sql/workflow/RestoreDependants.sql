-- Writes a new row of history for each of $jobs that a prune has dropped and whose body was kept, so that it can be
-- retried or discarded. Of concurrent restores, only the first finds `settled_at` unchanged.
--
-- The trigger `settle_ended_job` counts each row, which it recognises by its `finalized_at` and `run_at`.
--
-- @param $jobs bigint[]
-- @return job_id bigint, lane_id bigint
with pruned as materialized (
  select p.job_id, p.settled_at
    from {schema}.promises p
   where p.job_id = any ($jobs::bigint[]) and p.name = ''
     and {is_restorable}
),
restored as (
  update {schema}.promises p set settled_at = clock_timestamp()
    from pruned g
   where p.job_id = g.job_id and p.name = '' and (p.body is not null or p.kept_body is not null) and p.settled_at = g.settled_at
  returning p.job_id, p.run_lease, p.outcome, coalesce(p.body, p.kept_body) as body, p.enqueued_at
),
written as (
  insert into {schema}.done_entries
         (ready_slot, attempt, max_attempts, ready_generation, lane_id, lane_seq, job_id, run_lease,
          finalized_at, run_at, created_at, state, kind, args, payload, unique_key, unique_states)
  select r.current_slot, 0, b.max_attempts, r.generation, b.lane_id, nextval({position_seq}), j.job_id, j.run_lease,
         statement_timestamp(), statement_timestamp(), j.enqueued_at, j.outcome, b.kind, j.body -> 'args', j.body -> 'payload',
         decode(b.unique_key, 'hex'), b.unique_states
    from (select * from restored order by job_id) as j
   cross join jsonb_to_record(j.body) as b (lane_id bigint, max_attempts smallint, kind text, unique_key text, unique_states bigint)
    -- Without an open slot the value is NULL, which no partition accepts: an error, not a lost job.
    left join {schema}.queue_ring_state r on true
  returning ready_slot, ready_generation, lane_id, job_id, state
),
{append_written}
select job_id, lane_id from written order by job_id
