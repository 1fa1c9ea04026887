-- The open receipts of `lanes (lane_id)`, computed as in leaf/open_receipts.sql. Claims are materialized
-- so that a cached plan locks them before the closures, as a prune does.
--
-- The joins are FULL because PostgreSQL can only hash those: it would choose nested loops for
-- tables that were analysed while empty. COALESCE keeps it from reducing the second to an inner join.
claims (batch_id, receipts) as materialized (
  select b.batch_id, int8range(b.batch_id, b.batch_id + b.n)
    from {schema}.lease_claim_batches b
   where b.{heap_scan} and b.lane_id in (select lane_id from lanes)
   union all
  select {batch_of_receipt}, int8range(c.receipt_id, c.receipt_id, '[]')
    from {schema}.lease_claims c
   where c.{heap_scan} and c.lane_id in (select lane_id from lanes)
),
{closures},
partly as materialized (
  select c.batch_id, c.receipts
    from claims c
    full join closures x on x.batch_id = c.batch_id and x.receipts @> c.receipts
   where x.batch_id is null
),
open_receipts as materialized (
  select coalesce((select range_agg(p.receipts) from partly p), '{}')
       - coalesce((select range_agg(r)
                     from closures x
                     full join partly p on p.batch_id = x.batch_id and x.receipts && p.receipts
                    cross join lateral unnest(x.receipts) as r
                    where coalesce(p.batch_id = x.batch_id, false) and exists (select from partly)), '{}') as receipts
)
