-- The columns of a promise p, and the clock.
--
-- @return job_id bigint, name text, kind text, secret text, outcome text, value jsonb, deadline timestamptz, now timestamptz
p.job_id, p.name, p.kind, replace(p.secret::text, '-', '') as secret, p.outcome, p.value, p.deadline, clock_timestamp() as now
