-- Removes the requests to cancel attempts.
--
-- @param $jobs bigint[], $run_leases bigint[]: of each attempt.
-- @return exact boolean
with gone as (
  delete from {schema}.cancel_requests r
   using unnest($jobs::bigint[], $run_leases::bigint[]) as a (job_id, run_lease)
   where r.job_id = a.job_id and r.run_lease = a.run_lease
)
select true as exact
