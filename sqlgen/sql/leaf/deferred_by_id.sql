-- The deferred jobs d, for `where d.job_id between X and X order by d.job_id limit 1`. That form forces the primary key.
--
-- If the statistics count no rows, reading the whole index on (run_at, job_id) looks as cheap as one probe, and cheaper once
-- the table has many dead rows. The range keeps the planner from dropping the order, so that index needs a sort. The series has
-- one row, but the planner expects 1,000, so the limit favours the plan without a sort.
{schema}.deferred_jobs d cross join pg_catalog.generate_series(d.job_id, d.job_id)
