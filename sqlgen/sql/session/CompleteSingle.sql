-- A PL/pgSQL block that does what Fence or FenceClaims and CompleteCompactOne do together, if the fence is free and the attempt
-- is open and has no state. In any other case it writes nothing and is_done is not true.
--
-- The function is volatile, so the query takes its snapshot after the fence.
--
-- @param {open_single}
-- @return is_done boolean
declare
  p record;
begin
  if not ({is_read_committed}) then
    return;
  end if;
  if pg_try_advisory_xact_lock($class, $fence) then
    {open_single};
    if found then
      insert into {schema}.receipt_completion_batches
             (ready_slot, ready_generation, lane_id, claim_slot, completed_count, finalized_at, first_seq,
              last_seq, lane_seqs, job_ids, run_leases, attempts, attempted_at)
      values (p.ready_slot, p.ready_generation, p.lane_id, {slot}, 1, statement_timestamp(), p.lane_seq,
              p.lane_seq, array[p.lane_seq], case when $job <> p.lane_seq then array[$job] end,
              array[$run_lease], array[p.attempt], array[p.claimed_at]);
      insert into {schema}.lease_claim_closure_batches_{slot} (claim_slot, batch_id, ready_slot, ready_generation, n, receipts)
      values ({slot}, $batch, p.ready_slot, p.ready_generation, 1, int8multirange(int8range($batch + $place - 1, $batch + $place)));
      is_done := true;
    end if;
  end if;
  return next;
end
