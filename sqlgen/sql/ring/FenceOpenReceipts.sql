-- Finds the open receipts of the claim ring's slot and takes their fences, without waiting, so that a prune can carry them.
-- Returns none unless leaf/carriable.sql allows it and every fence is free.
--
-- @param $receipts_max bigint: the most receipts to carry.
-- @return first bigint[], last bigint[]: runs of receipts, here of one each; NULL for none.
with {carriable},
fenced as materialized (
  select case when a.carries then (select bool_and(pg_try_advisory_xact_lock({lock_class}, {fence_key}))
                                     from (select distinct l.batch_id from listed l) as found) end as carries
    from allowed a
)
select array_agg(l.receipt_id) as first, array_agg(l.receipt_id) as last
  from listed l
 where (select carries from fenced)
