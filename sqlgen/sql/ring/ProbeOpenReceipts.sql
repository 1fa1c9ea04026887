-- Looks for an open receipt, one without a closure, of a ready row of the queue slot (R026-13).
--
-- @param $slot int: the queue slot.
-- @return held_by bigint: the smallest such receipt, or NULL.
with issued (batch_id, receipts) as not materialized (
  select b.batch_id, int8range(b.batch_id, b.batch_id + b.n)
    from {schema}.lease_claim_batches b
   where b.ready_slot = $slot
  union all
  select {batch_of_receipt}, int8range(c.receipt_id, c.receipt_id, '[]')
    from {schema}.lease_claims c
   where c.ready_slot = $slot
),
closed_together (batch_id, receipts) as not materialized (
  select c.batch_id, c.receipts
    from {schema}.lease_claim_closure_batches c
   where c.ready_slot = $slot
),
closed_singly (slot, batch_id, receipt_id) as not materialized (
  select c.claim_slot, c.batch_id, c.receipt_id
    from {schema}.lease_claim_closures c
   where c.ready_slot = $slot
),
{unproved},
{open_receipts}
select lower(receipts) as held_by from open_receipts
