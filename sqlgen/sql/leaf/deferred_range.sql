-- The deferred jobs r, for a range of ids with `order by r.job_id`. That form forces the primary key, as in deferred_by_id.sql.
--
-- A range costs more than a probe, so the planner must expect a larger sort: a million rows for each job.
-- The series name no column, so that each runs only once.
{schema}.deferred_jobs r
cross join pg_catalog.generate_series(1, (select 1)) as once
cross join pg_catalog.generate_series(1, (select 1)) as again
