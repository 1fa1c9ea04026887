-- Finds the open receipts of the claim ring's slot and takes their fences, without waiting, so that a prune can carry them.
-- Returns none unless all can be carried: the installation is activated, they are at most $1 bigint, no older worker claimed
-- any of them, and every fence is free. Reading the markers excludes a deactivation until the transaction ends.
--
-- Columns: first bigint[] and last bigint[]: runs of receipts, here of one each; NULL for none.
with {open_in_slot},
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
              when exists (select from {schema}.lease_claim_batches_{slot} b
                            where b.batch_id = any (array(select l.batch_id from listed l)) and b.protocol is null) then false
              else (select bool_and(pg_try_advisory_xact_lock({lock_class}, {fence_key}))
                      from (select distinct l.batch_id from listed l) as found) end as carries
)
select array_agg(l.receipt_id) as first, array_agg(l.receipt_id) as last
  from listed l
 where (select carries from allowed)
