-- The columns of a promise p: job_id bigint, name text, kind text, secret text, outcome text, value jsonb,
-- deadline timestamptz, and the clock as now timestamptz.
p.job_id, p.name, p.kind, replace(p.secret::text, '-', '') as secret, p.outcome, p.value, p.deadline, clock_timestamp() as now
