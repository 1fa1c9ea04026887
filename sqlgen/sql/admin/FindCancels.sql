-- Finds the requests to cancel these attempts.
--
-- @param $jobs bigint[], $run_leases bigint[]: of each attempt.
-- @return {FindDueCancels}
select c.claim_slot, c.batch_id, c.receipt_id - c.batch_id + 1 as place, c.job_id, c.run_lease, c.grace_us,
       greatest(extract(epoch from c.force_at - statement_timestamp()) * 1000000, 0)::bigint as force_in_us
  from unnest($jobs::bigint[], $run_leases::bigint[]) as a (job_id, run_lease)
  join {schema}.cancel_requests c on c.job_id = a.job_id and c.run_lease = a.run_lease
 order by c.job_id, c.run_lease
