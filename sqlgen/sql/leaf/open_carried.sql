-- Selects the carried receipts that are open (CarryReceipts.sql); the statement may add conditions on c. `claim_slot` is the
-- slot that issued the receipt, which workers know it by. Its row and its closure are stored in `carried_to`. Only the general
-- path closes such a receipt, so it never has a closure batch.
select coalesce(c.issued_slot, c.claim_slot) as claim_slot, c.claim_slot as carried_to, {batch_of_receipt} as batch_id,
         (c.receipt_id % 4096 + 1)::int as place, c.receipt_id, c.job_id, c.run_lease, c.attempt, c.ready_slot,
         c.ready_generation, c.lane_id, c.lane_seq, c.claimed_at, c.deadline_at, c.worker_id
    from {schema}.lease_claims c
   where not exists (select from {schema}.lease_claim_closures x
                      where x.claim_slot = c.claim_slot and x.batch_id = {batch_of_receipt} and x.receipt_id = c.receipt_id
                     offset 0)
