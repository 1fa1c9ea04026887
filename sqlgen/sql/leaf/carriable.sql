-- Lists the open receipts of the claim slot {slot}, and says whether a prune may carry them: they are at most $receipts_max.
{open_in_slot},
listed as materialized (
  select c.receipt_id, {batch_of_receipt} as batch_id
    from (select generate_series(lower(r), upper(r) - 1) as receipt_id
            from open_receipts o
           cross join lateral unnest(o.receipts) as r
           limit $receipts_max::bigint + 1) as c
),
allowed as materialized (
  select count(*) <= $receipts_max as carries from listed
)
