-- Counts the slot's rows of evidence. They are only ever added, so while the number stays the same, no job of the slot
-- has been claimed, cancelled or moved.
--
-- @return rows bigint
select count(*) as rows from {schema}.ready_claim_attempt_batches_{slot}
