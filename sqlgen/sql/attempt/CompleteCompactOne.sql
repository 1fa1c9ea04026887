-- The same as CompleteCompact for one attempt.
--
-- @param {complete_one}
-- @return first bigint[], last bigint[]: the receipt, if it was closed; else no row.
with {complete_one}
select array[receipt_id] as first, array[receipt_id] as last from closing
