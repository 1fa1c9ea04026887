-- Does what Fence or FenceClaims and CompleteWithResult do together. It declines what CompleteSingle.sql declines.
--
-- @param {open_single}, {store_result}
-- @return is_done boolean
select case when s.is_done then {store_result} end as is_done
  from {schema}.complete_single($class, $fence, $batch, $place, $job, $run_lease, $claimed_at, $claim_slot) as s
