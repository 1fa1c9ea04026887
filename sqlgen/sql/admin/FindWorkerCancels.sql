-- Finds the requests to cancel a worker's attempts, with the time of each claim. Beat.sql does not read claims, so that a
-- lock on them cannot delay a heartbeat.
--
-- @param $worker bigint
-- @return {FindOpenAttempts}, grace_us bigint
select r.claim_slot, r.batch_id, r.receipt_id - r.batch_id + 1 as place, r.job_id, r.run_lease, b.claimed_at, r.grace_us
  from {schema}.cancel_requests r
 cross join lateral (select b.claimed_at
                       from {schema}.lease_claim_batches b
                      where b.claim_slot = r.claim_slot and b.batch_id = r.batch_id
                      union all
                     select c.claimed_at from {schema}.lease_claims c where c.receipt_id = r.receipt_id
                      limit 1) as b
 where r.worker_id = $worker::bigint
 order by r.claim_slot, r.receipt_id
