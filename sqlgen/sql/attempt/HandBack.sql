-- Returns the jobs of attempts that their worker stopped to their lanes, in the open segment and under
-- their fences: due as before, with their errors, the attempt not counted, and the run lease counting on
-- (H60). Attempts that are not proved to be open, whose ready row is gone or that are to be cancelled are left alone.
--
-- @param {named_batches}: each attempt once.
-- @return first bigint[], last bigint[]: runs of receipts that were closed, here of one each, in no promised order; NULL for none.
with {named_claims},
{held},
{progressed},
{requested},
{left_progress},
proved as materialized (
  select b.claim_slot, b.carried_to, b.batch_id, b.ready_slot, b.ready_generation, b.lane_id,
         b.lane_seqs[j.place] as lane_seq, j.job_id, j.run_lease,
         coalesce(b.attempts[j.place], b.attempts[1]) as attempt, b.batch_id + j.place - 1 as receipt_id
{proved}
     and {is_fenced}
     and ((j.job_id, j.run_lease) in (select q.job_id, q.run_lease from requested q)) is not true
),
closing as materialized (
  select p.*, r.max_attempts, r.run_at, r.created_at, r.kind, r.args, r.unique_key, r.unique_states,
         case when (select progress from left_progress) -> (p.job_id || ':' || p.run_lease) is null and {left_logs} is null then r.payload
              else (case when r.payload is null then '{}'
                         when jsonb_typeof(r.payload) = 'object' then r.payload
                         else jsonb_build_object('payload', r.payload) end)
                   || coalesce({left_logs}, '{}')
                   || case when (select progress from left_progress) -> (p.job_id || ':' || p.run_lease) is null then '{}'
                           else jsonb_build_object('progress', (select progress from left_progress) -> (p.job_id || ':' || p.run_lease)) end
              end as payload
    from proved p
   cross join lateral (
     select r.*
       from {schema}.ready_entries r
      where r.ready_slot = p.ready_slot and r.ready_generation = p.ready_generation
        and r.lane_id = p.lane_id and r.lane_seq = p.lane_seq
     offset 0) as r
),
returned as (
  insert into {schema}.ready_entries
         (ready_slot, max_attempts, attempt, ready_generation, lane_id, moved_job_id, run_lease, run_at,
          created_at, kind, args, payload, unique_key, unique_states)
  select s.current_slot, c.max_attempts, c.attempt - 1, s.generation, c.lane_id, c.job_id, c.run_lease,
         c.run_at, c.created_at, c.kind, c.args, c.payload, c.unique_key, c.unique_states
    from closing c
    -- Without an open slot the value is NULL, which no partition accepts: an error, not a lost job.
    left join {schema}.queue_ring_state s on true
   order by c.lane_id, c.lane_seq
),
{single_closures},
{released},
{forgotten}
select array_agg(receipt_id) as first, array_agg(receipt_id) as last from closing
