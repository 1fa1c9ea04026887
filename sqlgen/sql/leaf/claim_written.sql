-- Writes the evidence and the receipts of a claim: one row each for each row of `parts`, whose `spent_to` says up to
-- where the lane has nothing to claim after it.
--
-- All transactions that drew a settled position have finished: a position not taken now can never
-- be a row of this lane. So one range covers them all, from where the claim began to look, and the
-- evidence of a lane merges, however many other lanes draw positions in between. Above the settled
-- position, each position is listed by itself.
evidence as (
  insert into {schema}.ready_claim_attempt_batches{in_slot}
         (ready_slot, ready_generation, lane_id, first_seq, last_seq, n, batch_id, spent_at, spent_to, ranges)
  select p.ready_slot, p.ready_generation, $lane, f.first_seq, p.last_seq, p.n, p.batch_id, p.instant, p.spent_to,
         case when p.last_seq <= p.settled or p.last_seq - p.first_seq + 1 = p.n
              then int8multirange(int8range(f.first_seq, p.last_seq, '[]'))
              else (select range_agg(int8range(case when s.lane_seq <= p.settled then f.first_seq else s.lane_seq end,
                                               s.lane_seq, '[]'))
                      from unnest(p.lane_seqs) as s (lane_seq)) end
    from parts p
   cross join lateral (select case when p.first_seq <= p.settled then p.low + 1 else p.first_seq end) as f (first_seq)
   where p.n > 0
),
receipts as (
  insert into {schema}.lease_claim_batches
         (claim_slot, batch_id, ready_slot, ready_generation, lane_id, claimed_at, deadline_at, n,
          lane_seqs, job_ids, run_leases, attempts, worker_id)
  select p.claim_slot, p.batch_id, p.ready_slot, p.ready_generation, $lane, p.instant, p.ends_at, p.n,
         p.lane_seqs, p.job_ids, p.run_leases, p.attempts, $worker::bigint
    from parts p
   where p.n > 0
)
