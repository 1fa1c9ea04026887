-- Looks for a lease in the lease ring's slot.
--
-- @return held_by bigint: the smallest job that has one, or NULL.
select min(l.job_id) as held_by from {schema}.leases_{slot} l
