-- As SettleJobs.sql, for the success of the attempt at $place of the claim $batch. It is true, and runs only if its value is needed.
--
-- @param $claim_slot int
-- @param $value jsonb: the result, or NULL.
(select {schema}.store_terms(array[$job::bigint], array[$claim_slot::int], array[$batch::bigint + $place::int - 1])
   from (select {schema}.settle_jobs(array[$job], array[$run_lease::bigint], array['completed'], array[$value::jsonb]) offset 0) as settled)
