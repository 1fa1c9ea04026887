-- Finds open attempts of one worker, whatever their deadline is. Reads all claims, which have no index by worker: each
-- claim of a single job would pay for it.
--
-- @param $limit bigint: rows at most.
-- @param $except bigint[]: claims to leave out.
-- @param $worker bigint
-- @return {open_attempts}
with wanted as materialized (
  select b.*
    from {schema}.lease_claim_batches b
   where b.worker_id = $worker::bigint
     and b.batch_id <> all ($except::bigint[])
),
carried as materialized (
  {open_carried}
     and c.{heap_scan} and c.worker_id = $worker::bigint and {batch_of_receipt} <> all ($except::bigint[])
),
-- A lease does not protect the attempts of an unresponsive worker.
extended as not materialized (
  select null::bigint as receipt_id where false
),
{open_attempts}
