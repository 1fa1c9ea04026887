-- Counts all unclaimed jobs of the slot, and finds the oldest.
--
-- $1 bigint: NULL.
-- Columns: as in MeasureWaiting.sql.
{measured_waiting}
