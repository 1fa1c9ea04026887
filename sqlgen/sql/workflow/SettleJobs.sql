-- Stores the outcomes of distinct jobs or batches, and appends a wake-up.
--
-- @param $jobs bigint[], $run_leases bigint[], $outcomes text[]
-- @param $values jsonb[]: results, or errors as JSON strings.
select {schema}.settle_jobs($jobs, $run_leases, $outcomes, $values)
