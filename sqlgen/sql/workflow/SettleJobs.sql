-- Stores the outcomes of distinct jobs or batches, and appends a wake-up.
--
-- @param $jobs bigint[], $run_leases bigint[], $outcomes text[]
-- @param $values jsonb[]: results, or errors as JSON strings.
-- @param $claim_slots int[], $receipts bigint[]: of the attempts that have ended them, or NULL.
select {schema}.store_terms($jobs, $claim_slots, $receipts)
  from (select {schema}.settle_jobs($jobs, $run_leases, $outcomes, $values) offset 0) as settled
