-- A PL/pgSQL block that does what Fence or FenceClaims and CompleteCompactOne do together, if the fence is free and the attempt
-- is open and has no state. In any other case it writes nothing and is_done is not true.
--
-- The function is volatile, so the query takes its snapshot after the fence.
--
-- @param $class int, $fence int: the fence's keys.
-- @param $batch bigint, $place int, $job bigint, $run_lease bigint: as in CompleteCompactOne.sql.
-- @param $claimed_at timestamptz: when the claim was made, or NULL (leaf/same_history.sql).
-- @return is_done boolean
declare
  closing record;
begin
  if not ({is_read_committed}) then
    return;
  end if;
  if pg_try_advisory_xact_lock($class, $fence) then
    select b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at, b.lane_seqs[$place] as lane_seq,
           coalesce(b.attempts[$place], b.attempts[1]) as attempt
      into closing
      from {schema}.lease_claim_batches_{slot} b
     where b.batch_id = $batch and $job = coalesce(b.job_ids[$place], b.lane_seqs[$place])
       and $run_lease = coalesce(b.run_leases[$place], b.run_leases[1]) and b.claimed_at = coalesce($claimed_at, b.claimed_at)
       and not exists (select from {schema}.lease_claim_closure_batches_{slot} c
                        where c.batch_id = $batch and c.receipts @> $batch + $place - 1)
       and not exists (select from {schema}.lease_claim_closures_{slot} c
                        where c.claim_slot = {slot} and c.batch_id = $batch and c.receipt_id = $batch + $place - 1)
       and not exists (select from {schema}.attempt_state s where s.job_id = $job and s.run_lease = $run_lease);
    if found then
      insert into {schema}.receipt_completion_batches
             (ready_slot, ready_generation, lane_id, claim_slot, completed_count, finalized_at, first_seq,
              last_seq, lane_seqs, job_ids, run_leases, attempts, attempted_at)
      values (closing.ready_slot, closing.ready_generation, closing.lane_id, {slot}, 1, statement_timestamp(), closing.lane_seq,
              closing.lane_seq, array[closing.lane_seq], case when $job <> closing.lane_seq then array[$job] end,
              array[$run_lease], array[closing.attempt], array[closing.claimed_at]);
      insert into {schema}.lease_claim_closure_batches_{slot} (claim_slot, batch_id, ready_slot, ready_generation, n, receipts)
      values ({slot}, $batch, closing.ready_slot, closing.ready_generation, 1, int8multirange(int8range($batch + $place - 1, $batch + $place)));
      is_done := true;
    end if;
  end if;
  return next;
end
