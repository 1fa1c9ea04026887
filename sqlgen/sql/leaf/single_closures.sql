-- Writes a closure for each attempt in `closing`, in the slot that stores its receipt (R026-11).
closures as (
  insert into {schema}.lease_claim_closures{in_slot}
         (claim_slot, batch_id, receipt_id, ready_slot, ready_generation, closed_at)
  select c.claim_slot, c.batch_id, c.receipt_id, c.ready_slot, c.ready_generation, statement_timestamp()
    from closing c
   where c.carried_to is null
),
carried_closures as (
  insert into {schema}.lease_claim_closures
         (claim_slot, batch_id, receipt_id, ready_slot, ready_generation, closed_at)
  select c.carried_to, c.batch_id, c.receipt_id, c.ready_slot, c.ready_generation, statement_timestamp()
    from closing c
   where c.carried_to is not null
)
