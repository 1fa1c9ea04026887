-- As CarryFailures, for the expired failures of some jobs. They keep the time of their failure, so the next prune judges them again.
--
-- $1 timestamptz: the cutoff, NULL when the floor is off. $2 int, $3 bigint: slot and generation to carry to. $4 bigint[]: the jobs.
with chosen as not materialized (
  select d.* from {schema}.done_entries_{slot} d where d.job_id = any ($4) and d.state = 'failed' and not {is_carried}
), {carry_chosen}
