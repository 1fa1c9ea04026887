-- Counts the members of the batch with the handle $batch.
--
-- @param $batch text
-- @return pending bigint, completed bigint, failed bigint, cancelled bigint
select b.pending, b.completed, b.failed, b.cancelled from {schema}.batch_progress($batch) as b
