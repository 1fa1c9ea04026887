-- Reads one attempt into the record `p`, if it is open in its batch and has no state. An attempt with a lease has state.
--
-- @param $class int, $fence int: the fence's keys.
-- @param $batch bigint, $place int, $job bigint, $run_lease bigint: as in CompleteCompactOne.sql.
-- @param $claimed_at timestamptz: when the claim was made, or NULL (leaf/same_history.sql).
select b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at, b.lane_seqs[$place] as lane_seq,
           coalesce(b.attempts[$place], b.attempts[1]) as attempt
      into p
      from {schema}.lease_claim_batches_{slot} b
     where b.batch_id = $batch and $job = coalesce(b.job_ids[$place], b.lane_seqs[$place])
       and $run_lease = coalesce(b.run_leases[$place], b.run_leases[1]) and b.claimed_at = coalesce($claimed_at, b.claimed_at)
       and not exists (select from {schema}.lease_claim_closure_batches_{slot} c
                        where c.batch_id = $batch and c.receipts @> $batch + $place - 1)
       and not exists (select from {schema}.lease_claim_closures_{slot} c
                        where c.claim_slot = {slot} and c.batch_id = $batch and c.receipt_id = $batch + $place - 1)
       and not exists (select from {schema}.attempt_state s where s.job_id = $job and s.run_lease = $run_lease)
