-- Lists the open receipts of the claim slot {slot}, and says whether a prune may carry them: the installation is activated, they
-- are at most $1 bigint, and no older worker claimed any of them. Reading the markers excludes a deactivation until the
-- transaction ends.
{open_in_slot},
listed as materialized (
  select c.receipt_id, {batch_of_receipt} as batch_id
    from (select generate_series(lower(r), upper(r) - 1) as receipt_id
            from open_receipts o
           cross join lateral unnest(o.receipts) as r
           limit $1::bigint + 1) as c
),
allowed as materialized (
  select case when not exists (select from {schema}.activations) then false
              when (select count(*) from listed) > $1 then false
              else not exists (select from {schema}.lease_claim_batches_{slot} b
                                where b.batch_id = any (array(select l.batch_id from listed l)) and b.protocol is null) end as carries
)
