-- Counts the unclaimed jobs of the slot, up to a bound, and finds the oldest: these jobs block the slot's
-- prune (ProbePendingReady).
--
-- Returns one row, or none where no job is unclaimed.
--
-- @param $limit bigint: count so many at most.
-- @return jobs bigint, bytes bigint: of args and payloads as stored.
-- @return job_id bigint, lane_seq bigint, lane_id bigint: of the oldest.
-- @return queue text, due_since timestamptz: likewise; the queue is NULL where no queue has the lane.
{measured_waiting}
