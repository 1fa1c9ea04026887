-- Finds open attempts of one worker, whatever their deadline is. Reads all claims, which have no index by worker: each
-- claim of a single job would pay for it.
--
-- $1 bigint: rows at most. $2 bigint[]: claims to leave out. $3 bigint: the worker. Columns: see
-- leaf/open_attempts.sql.
with wanted as materialized (
  select b.*
    from {schema}.lease_claim_batches b
   where b.worker_id = $3::bigint
     and b.batch_id <> all ($2::bigint[])
),
carried as materialized (
  {open_carried}
     and c.{heap_scan} and c.worker_id = $3::bigint and {batch_of_receipt} <> all ($2::bigint[])
),
-- A lease does not protect the attempts of an unresponsive worker.
extended as not materialized (
  select null::bigint as receipt_id where false
),
{open_attempts}
