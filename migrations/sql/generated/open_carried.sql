-- Generated from sqlgen/sql/leaf/open_carried.sql by `AWA_UPDATE_DOCS=1 cargo test -p awa-sqlgen --lib cached`. Do not edit.
    select coalesce(c.issued_slot, c.claim_slot) as claim_slot, c.claim_slot as carried_to, c.receipt_id - c.receipt_id % 4096 as batch_id,
             (c.receipt_id % 4096 + 1)::int as place, c.receipt_id, c.job_id, c.run_lease, c.attempt, c.ready_slot,
             c.ready_generation, c.lane_id, c.lane_seq, c.claimed_at, c.deadline_at, c.worker_id
        from {schema}.lease_claims c
       where not exists (select from {schema}.lease_claim_closures x
                          where x.claim_slot = c.claim_slot and x.batch_id = c.receipt_id - c.receipt_id % 4096 and x.receipt_id = c.receipt_id
                         offset 0)
