-- A PL/pgSQL block that does what Fence or FenceClaims and CloseAttempts do together for one retry. It declines what
-- CompleteSingle.sql declines, and a job that is to be cancelled or has lost its ready row: it then writes nothing and is_done is not true.
--
-- @param {open_single}
-- @param $error text, $delay_us bigint, $errors_kept bigint: as in CloseAttempts.sql.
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
      with {clock}
      insert into {schema}.deferred_jobs
             (job_id, lane_id, run_at, created_at, attempted_at, run_lease, attempt, max_attempts, state, kind,
              args, payload, unique_key, unique_states)
      select $job, p.lane_id, {clock_after}, r.created_at, p.claimed_at, $run_lease, p.attempt, r.max_attempts, 'retryable', r.kind,
             r.args, {payload_object} || {errors_with}, r.unique_key, r.unique_states
        from {schema}.ready_entries r, clock, (select $delay_us as us) as span, (select $error as error, null::jsonb as details) as told
       where r.ready_slot = p.ready_slot and r.ready_generation = p.ready_generation and r.lane_id = p.lane_id and r.lane_seq = p.lane_seq
         and not exists (select from {schema}.cancel_requests q where q.job_id = $job and q.run_lease = $run_lease);
    end if;
    if found then
      insert into {schema}.lease_claim_closures_{slot} (claim_slot, batch_id, receipt_id, ready_slot, ready_generation, closed_at)
      values ({slot}, $batch, $batch + $place - 1, p.ready_slot, p.ready_generation, statement_timestamp());
      is_done := true;
    end if;
  end if;
  return next;
end
