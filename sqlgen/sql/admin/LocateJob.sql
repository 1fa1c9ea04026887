-- Finds the table and the position of a job.
--
-- @param $job bigint
-- @return job_id bigint: in one row or none.
-- @return place text: 'ready', 'deferred', 'running', 'compact' or 'terminal'.
-- @return state text, ready_slot int, lane_id bigint, lane_seq bigint: slot and position are NULL for 'deferred'.
with {job_place}
select $job::bigint as job_id, p.place, p.state, p.ready_slot, p.lane_id, p.lane_seq from place p
