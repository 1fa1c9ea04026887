-- The deferred jobs r, for a range of ids with `order by r.job_id`. That form forces the primary key, as in deferred_by_id.sql.
--
-- A range costs more than a probe, so the planner must expect a larger sort: a million rows for each job.
{schema}.deferred_jobs r
cross join pg_catalog.generate_series(r.job_id, r.job_id) as once
cross join pg_catalog.generate_series(r.job_id, r.job_id) as again
