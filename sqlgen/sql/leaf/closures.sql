-- All closures, in batches or single.
closures (batch_id, receipts) as not materialized (
  select x.batch_id, x.receipts
    from {schema}.lease_claim_closure_batches x
   where x.{heap_scan}
   union all
  select x.batch_id, int8multirange(int8range(x.receipt_id, x.receipt_id, '[]'))
    from {schema}.lease_claim_closures x
   where x.{heap_scan}
)
