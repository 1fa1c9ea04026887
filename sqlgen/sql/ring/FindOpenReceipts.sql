-- Finds the open receipts of the claim ring's slot. Returns none unless leaf/carriable.sql allows a prune to carry them.
--
-- @param $receipts_max bigint: the most receipts to carry.
-- @return first bigint[], last bigint[]: as in FenceOpenReceipts.sql.
with {carriable}
select array_agg(l.receipt_id) as first, array_agg(l.receipt_id) as last
  from listed l
 where (select carries from allowed)
