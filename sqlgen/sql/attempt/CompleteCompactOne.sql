-- The same as CompleteCompact for one attempt.
-- $1 bigint: the claim, of claim slot {slot}. $2 int: the one-based place. $3 bigint: the job. $4 bigint: the run lease.
--
-- Columns: first bigint[] and last bigint[]: the receipt, if it was closed; else no row.
with closing as materialized (
  select b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at, b.lane_seqs[$2::int] as lane_seq,
         coalesce(b.attempts[$2], b.attempts[1]) as attempt, $1::bigint + $2 - 1 as receipt_id
    -- Concatenation unpacks each array once, not once per subscript.
    from (select b.batch_id, b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at, b.lane_seqs || '{}'::bigint[] as lane_seqs,
                 b.job_ids || '{}'::bigint[] as job_ids, b.run_leases || '{}'::bigint[] as run_leases,
                 b.attempts || '{}'::smallint[] as attempts
            from {schema}.lease_claim_batches_{slot} b
           where b.batch_id = $1 and $2 between 1 and b.n
          offset 0) as b
   where $3::bigint = coalesce(b.job_ids[$2], b.lane_seqs[$2])
     and $4::bigint = coalesce(b.run_leases[$2], b.run_leases[1])
     and {same_history}
     and {is_fenced}
     and not exists (select from {schema}.lease_claim_closure_batches_{slot} c
                      where c.batch_id = $1 and c.receipts @> $1 + $2 - 1)
     and not exists (select from {schema}.lease_claim_closures_{slot} c
                      where c.claim_slot = {slot} and c.batch_id = $1 and c.receipt_id = $1 + $2 - 1)
     and not exists (select from {schema}.attempt_state s where s.job_id = $3 and s.run_lease = $4 and s.leased)
),
successes as (
  insert into {schema}.receipt_completion_batches
         (ready_slot, ready_generation, lane_id, claim_slot, completed_count, finalized_at, first_seq,
          last_seq, lane_seqs, job_ids, run_leases, attempts, attempted_at)
  select ready_slot, ready_generation, lane_id, {slot}, 1, statement_timestamp(), lane_seq, lane_seq, array[lane_seq],
         case when $3 <> lane_seq then array[$3] end, array[$4], array[attempt], array[claimed_at]
    from closing
),
closures as (
  insert into {schema}.lease_claim_closure_batches_{slot}
         (claim_slot, batch_id, ready_slot, ready_generation, n, receipts)
  select {slot}, $1, ready_slot, ready_generation, 1, int8multirange(int8range(receipt_id, receipt_id, '[]'))
    from closing
),
forgotten as (
  delete from {schema}.attempt_state s using closing c where s.job_id = $3 and s.run_lease = $4
)
select array[receipt_id] as first, array[receipt_id] as last from closing
