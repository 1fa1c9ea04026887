-- Counts the unclaimed jobs of the slot, up to a bound, and finds the oldest: these jobs block the slot's
-- prune (ProbePendingReady).
--
-- $1 bigint: count so many at most.
-- Columns, in one row, or none where no job is unclaimed: jobs bigint; bytes bigint, of args and payloads as stored;
-- and of the oldest: job_id bigint, lane_seq bigint, lane_id bigint, queue text, NULL where no queue has the lane,
-- due_since timestamptz.
{measured_waiting}
