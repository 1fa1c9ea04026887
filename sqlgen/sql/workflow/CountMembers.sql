-- Counts the members of the batch with the handle $1 text. Columns, all bigint: pending, completed, failed, cancelled.
select b.pending, b.completed, b.failed, b.cancelled from {schema}.batch_progress($1) as b
