-- As CompleteCompactOne.sql, and stores the job's result if it closes the attempt.
--
-- @param {complete_one}, {store_result}
-- @return first bigint[], last bigint[]: the receipt, if it was closed; else no row.
-- @return _ boolean
with {complete_one}
select array[receipt_id] as first, array[receipt_id] as last, {store_result} from closing
