-- Finds requests to cancel attempts that are to be ended by force now, those that are due first.
--
-- @param $limit bigint: rows at most.
-- @return claim_slot int, batch_id bigint, place bigint, job_id bigint, run_lease bigint: the place is one-based.
-- @return grace_us bigint: microseconds that the handler may go on.
-- @return force_in_us bigint: microseconds until the end by force, here 0.
select c.claim_slot, c.batch_id, c.receipt_id - c.batch_id + 1 as place, c.job_id, c.run_lease, c.grace_us,
       0::bigint as force_in_us
  from {schema}.cancel_requests c
 where c.force_at <= statement_timestamp()
 order by c.force_at, c.job_id, c.run_lease
 limit $limit
