-- A PL/pgSQL block that does what TryLane, ReadPosition, ClaimReadyOpen and ReadOwnXid do together, for a claim of at most one
-- job. It writes the same rows with far fewer plan nodes. In any other case it writes nothing and is_done is not true.
--
-- The function is volatile, so the search takes its snapshot after the lock. The sequences are read after that snapshot, and
-- before the first insert takes an id (docs/internals/claim-protocol.md, section 4).
--
-- @param $class int: the installation's class of advisory locks.
-- @param $lane bigint
-- @param $low bigint, $is_exact boolean: the lowest that the window's low bound can be, and whether it cannot be higher.
-- @param $sample_positions bigint[], $sample_xids bigint[]: as in ClaimReady.sql.
-- @param $is_last boolean: whether the claim's limit is one job.
-- @param $deadline_us bigint: as in ClaimReady.sql.
-- @param $segment bigint: the expected value of open_segment_seq.
-- @param $strays bigint, $worker bigint: as in ClaimReady.sql.
-- @return {ClaimReady}: with the claim and its job in one row.
-- @return is_done boolean, locked boolean, asked boolean, position bigint, xid bigint
declare
  taken   bigint;
  settled bigint;
  first   bigint;
begin
  if not ({is_read_committed} and {is_writable}) then
    return;
  end if;
  locked := pg_try_advisory_xact_lock(($class::bigint << 32) | ($lane & 4294967295));
  if not locked then
    select pg_current_snapshot()::text, statement_timestamp(), true, 0, false, true
      into seen, attempted_at, moved, "position", asked, is_done;
    return next;
    return;
  end if;

  select pg_current_snapshot()::text, statement_timestamp(), statement_timestamp() + $deadline_us * interval '1 microsecond',
         $is_last and f.lane_seq is not null, c.current_slot, {last_position},
         exists (select from {schema}.requests where {heap_scan}),
         coalesce($sample_positions[width_bucket(pg_snapshot_xmin(pg_current_snapshot())::text::bigint, $sample_xids)], 0),
         pg_sequence_last_value({open_segment_seq}) = $segment and pg_sequence_last_value({strays_seq}) = $strays
           and not exists (select from {held_queues} as p
                            where p.queue = '' or p.queue = (select l.queue from {schema}.queue_lanes l where l.lane_id = $lane))
           and not ({is_copy}),
         f.lane_seq, f.lane_seq, f.job_id, f.run_lease, f.attempt, f.max_attempts, f.run_at, f.created_at,
         f.kind, f.args::text, f.payload::text
    into seen, attempted_at, deadline_at, bounded, claim_slot, "position", asked, settled, is_done,
         taken, lane_seq, job_id, run_lease, attempt, max_attempts, run_at, created_at, kind, args, payload
    from {schema}.claim_ring_state c
    -- As in PollOpen.sql.
    left join (select waiting.*
                 from (select r.lane_seq
                         from {schema}.ready_entries{in_slot} r
                        where r.lane_id = $lane and r.lane_seq > $low
                        order by r.lane_seq
                        limit 1) as n
                cross join lateral (
                  select greatest($low, max(e.spent_to)) as position, range_agg(e.range) as positions
                    from (select e.spent_to, unnest(e.ranges) as range
                            from {schema}.ready_claim_attempt_batches{in_slot} e
                           where e.lane_id = $lane and e.last_seq >= n.lane_seq) as e) as spent
                cross join lateral (
                  select r.*
                    from {schema}.ready_entries{in_slot} r
                   where r.lane_id = $lane and r.lane_seq > spent.position and spent.positions @> r.lane_seq is not true
                   order by r.lane_seq
                   limit 1) as waiting) as f on true;

  -- No row can follow the last position. Evidence of a settled position reaches back to the exact low bound.
  if is_done and taken <= settled and not $is_exact then
    is_done := false;
  elsif is_done and taken <> "position" and not $is_last then
    perform from {schema}.ready_entries{in_slot} r where r.lane_id = $lane and r.lane_seq > taken order by r.lane_seq limit 1;
    is_done := not found;
  end if;

  if is_done and taken is not null then
    first := case when taken <= settled then $low + 1 else taken end;
    insert into {schema}.ready_claim_attempt_batches{in_slot} as e
           (ready_slot, ready_generation, lane_id, first_seq, last_seq, n, batch_id, spent_at, spent_to, ranges)
    values ({slot}, $segment / 1024, $lane, first, taken, 1, {next_batch}, attempted_at,
            case when bounded then least(taken, settled) else settled end, int8multirange(int8range(first, taken, '[]')))
    returning array[e.batch_id], pg_current_xact_id()::text::bigint into batch_ids, xid;
    insert into {schema}.lease_claim_batches as b
           (claim_slot, batch_id, ready_slot, ready_generation, lane_id, claimed_at, deadline_at, n,
            lane_seqs, job_ids, run_leases, attempts, worker_id)
    values (claim_slot, batch_ids[1], {slot}, $segment / 1024, $lane, attempted_at, deadline_at, 1, array[taken],
            case when job_id <> taken then array[job_id] end, array[run_lease + 1], array[(attempt + 1)::smallint], $worker)
    returning b.run_leases[1], b.attempts[1] into run_lease, attempt;
    -- As in LockLane.sql.
    if current_setting('synchronous_commit') = 'off' then
      perform set_config('synchronous_commit', 'local', true);
    end if;
  elsif taken is not null then
    -- The general claim sends the job.
    select null, null into args, payload;
  end if;
  return next;
end
