-- Looks for a materialised lease that belongs to a ready row of the queue slot.
--
-- @param $slot int: the queue slot.
-- @return held_by bigint: the smallest job that has one, or NULL.
select min(l.job_id) as held_by from {schema}.leases l where l.ready_slot = $slot
