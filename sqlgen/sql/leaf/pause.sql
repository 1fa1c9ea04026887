-- The columns of a pause p, as its statements return them.
p.queue, p.paused_at, case when pg_catalog.isfinite(p.until) then p.until end as until, p.paused_by, p.reason
