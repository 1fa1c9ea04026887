-- Finds the open attempt of a job, and the request to cancel it.
--
-- @param $job bigint
-- @return {FindDueCancels}: in one row or none; grace_us and force_in_us are NULL if there is no request.
with {job_place}
select a.issued_slot as claim_slot, a.batch_id, a.receipt_id - a.batch_id + 1 as place, $job::bigint as job_id, a.run_lease,
       c.grace_us, greatest(extract(epoch from c.force_at - statement_timestamp()) * 1000000, 0)::bigint as force_in_us
  from attempts a
  left join {schema}.cancel_requests c on c.job_id = $job and c.run_lease = a.run_lease
 where (select receipts from open_receipts) @> a.receipt_id
 limit 1
