-- Reads attempts that count against a queue's limits, and whether each is still open. A receipt whose claim was pruned is closed,
-- unless it was carried. The keys of the closed attempts are noted for the next steps (noted_keys.sql).
--
-- @param $queue text
-- @param $receipts bigint[]: distinct.
-- @param $from bigint: also all receipts from this one on, or NULL.
-- @return receipt_id bigint, job_id bigint, group_name text, order_name text, is_open boolean: by receipt.
with asked as materialized (
  select a.*
    from unnest((select $receipts::bigint[])) as n (receipt_id)
   cross join lateral (select a.* from {schema}.flow_attempts a where a.queue = $queue and a.receipt_id = n.receipt_id offset 0) as a
   union all
  select a.* from {schema}.flow_attempts a where a.queue = $queue and a.receipt_id >= $from::bigint
),
batches as materialized (select distinct {batch_of_receipt} as batch_id from asked c),
claims as materialized (
  select b.claim_slot, b.batch_id, int8range(b.batch_id, b.batch_id + b.n) as receipts
    from batches a
   cross join lateral (select b.claim_slot, b.batch_id, b.n from {schema}.lease_claim_batches b
                        where b.batch_id = a.batch_id offset 0) as b
),
carried as materialized (
  select int8range(c.receipt_id, c.receipt_id, '[]') as receipts
    from (select a.batch_id from batches a except select c.batch_id from claims c) as a
   cross join lateral {schema}.carried_receipts(a.batch_id, a.batch_id + 4095) as c
),
closed as materialized (
  select unnest(x.receipts) as receipts
    from claims c
   cross join lateral (select x.receipts from {schema}.lease_claim_closure_batches x
                        where x.claim_slot = c.claim_slot and x.batch_id = c.batch_id offset 0) as x
   union all
  select int8range(x.receipt_id, x.receipt_id, '[]')
    from claims c
   cross join lateral (select x.receipt_id from {schema}.lease_claim_closures x
                        where x.claim_slot = c.claim_slot and x.batch_id = c.batch_id offset 0) as x
),
checked as materialized (
  select a.receipt_id, a.job_id, a.group_name, a.order_name,
         (select coalesce((select range_agg(c.receipts) from (select receipts from claims union all table carried) as c), '{}')
                 - coalesce((select range_agg(x.receipts) from closed x), '{}')) @> a.receipt_id as is_open
    from asked a
)
select a.*
  from checked a
 where (select set_config('awa.released_keys', coalesce(jsonb_agg(array[c.group_name, c.order_name])::text, ''), true)
          from checked c
         where not c.is_open) is not null
 order by a.receipt_id
