-- Counts all unclaimed jobs of the slot, and finds the oldest.
--
-- @param $limit bigint: NULL.
-- @return {MeasureWaiting}
{measured_waiting}
