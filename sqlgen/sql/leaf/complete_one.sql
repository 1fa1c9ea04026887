-- Stores the success of one attempt compactly. `closing` has its receipt_id if it was closed.
--
-- @param $batch bigint: the claim, of claim slot {slot}.
-- @param $place int: one-based.
-- @param $job bigint, $run_lease bigint
closing as materialized (
  select b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at, b.lane_seqs[$place::int] as lane_seq,
         coalesce(b.attempts[$place], b.attempts[1]) as attempt, $batch::bigint + $place - 1 as receipt_id
    -- Concatenation unpacks each array once, not once per subscript.
    from (select b.batch_id, b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at, b.lane_seqs || '{}'::bigint[] as lane_seqs,
                 b.job_ids || '{}'::bigint[] as job_ids, b.run_leases || '{}'::bigint[] as run_leases,
                 b.attempts || '{}'::smallint[] as attempts
            from {schema}.lease_claim_batches_{slot} b
           where b.batch_id = $batch and $place between 1 and b.n
          offset 0) as b
   where $job::bigint = coalesce(b.job_ids[$place], b.lane_seqs[$place])
     and $run_lease::bigint = coalesce(b.run_leases[$place], b.run_leases[1])
     and {same_history}
     and {is_fenced}
     and not exists (select from {schema}.lease_claim_closure_batches_{slot} c
                      where c.batch_id = $batch and c.receipts @> $batch + $place - 1)
     and not exists (select from {schema}.lease_claim_closures_{slot} c
                      where c.claim_slot = {slot} and c.batch_id = $batch and c.receipt_id = $batch + $place - 1)
     and not exists (select from {schema}.attempt_state s where s.job_id = $job and s.run_lease = $run_lease and s.leased)
),
successes as (
  insert into {schema}.receipt_completion_batches
         (ready_slot, ready_generation, lane_id, claim_slot, completed_count, finalized_at, first_seq,
          last_seq, lane_seqs, job_ids, run_leases, attempts, attempted_at)
  select ready_slot, ready_generation, lane_id, {slot}, 1, statement_timestamp(), lane_seq, lane_seq, array[lane_seq],
         case when $job <> lane_seq then array[$job] end, array[$run_lease], array[attempt], array[claimed_at]
    from closing
),
closures as (
  insert into {schema}.lease_claim_closure_batches_{slot}
         (claim_slot, batch_id, ready_slot, ready_generation, n, receipts)
  select {slot}, $batch, ready_slot, ready_generation, 1, int8multirange(int8range(receipt_id, receipt_id, '[]'))
    from closing
),
forgotten as (
  delete from {schema}.attempt_state s using closing c where s.job_id = $job and s.run_lease = $run_lease
)
