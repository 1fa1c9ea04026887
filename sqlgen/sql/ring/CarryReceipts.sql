-- Copies receipts of the claim slot {slot} to `lease_claims` in the open slot, under their fences, before the slot is truncated.
-- Each keeps its id, issuing slot, claim time, deadline and worker. Skips receipts that were closed between the snapshot of
-- FenceOpenReceipts.sql and its fences.
--
-- @param $receipts bigint[]
-- @param $to_slot int: the open slot.
-- @return first bigint[], last bigint[]: runs of receipts that were carried, here of one each; NULL for none.
with receipts as materialized (
  select b.claim_slot as issued_slot, c.receipt_id, coalesce(b.job_ids[i.place], b.lane_seqs[i.place]) as job_id,
         coalesce(b.run_leases[i.place], b.run_leases[1]) as run_lease, coalesce(b.attempts[i.place], b.attempts[1]) as attempt,
         b.ready_slot, b.ready_generation, b.lane_id, b.lane_seqs[i.place] as lane_seq, b.claimed_at, b.deadline_at, b.worker_id
    from unnest($receipts::bigint[]) as c (receipt_id)
   cross join lateral (select b.* from {schema}.lease_claim_batches_{slot} b where b.batch_id = {batch_of_receipt} offset 0) as b
   cross join lateral (select (c.receipt_id - b.batch_id + 1)::int as place) as i
   union all
  select coalesce(c.issued_slot, c.claim_slot), c.receipt_id, c.job_id, c.run_lease, c.attempt,
         c.ready_slot, c.ready_generation, c.lane_id, c.lane_seq, c.claimed_at, c.deadline_at, c.worker_id
    from {schema}.lease_claims_{slot} c
   where c.receipt_id = any ($receipts)
),
carried as (
  insert into {schema}.lease_claims
         (claim_slot, issued_slot, receipt_id, job_id, run_lease, attempt,
          ready_slot, ready_generation, lane_id, lane_seq, claimed_at, deadline_at, worker_id)
  select $to_slot::int, c.*
    from receipts c
   where not exists (select from {schema}.lease_claim_closure_batches_{slot} x
                      where x.batch_id = {batch_of_receipt} and x.receipts @> c.receipt_id
                     offset 0)
     and not exists (select from {schema}.lease_claim_closures_{slot} x
                      where x.claim_slot = {slot} and x.batch_id = {batch_of_receipt} and x.receipt_id = c.receipt_id
                     offset 0)
  returning receipt_id
)
select array_agg(receipt_id) as first, array_agg(receipt_id) as last from carried
