-- As CarryFailures, for the expired failures of some jobs. They keep the time of their failure, so the next prune judges them again.
--
-- @param $cutoff timestamptz: NULL when the floor is off.
-- @param $to_slot int, $to_generation bigint: where to carry them.
-- @param $jobs bigint[]
-- @return rows bigint, deltas bigint
with chosen as not materialized (
  select d.* from {schema}.done_entries_{slot} d where d.job_id = any ($jobs) and d.state = 'failed' and not {is_carried}
), {carry_chosen}
