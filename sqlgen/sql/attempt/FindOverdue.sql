-- Finds open attempts whose deadline has passed, the longest overdue first. Reads only overdue claims,
-- by an index (R026-14); an attempt that has its own lease is overdue by the lease's deadline.
--
-- @param $limit bigint: rows at most.
-- @param $except bigint[]: claims to leave out.
-- @return {open_attempts}
with wanted as materialized (
  select b.*
    from {schema}.lease_claim_batches b
   where b.deadline_at between '-infinity' and statement_timestamp()
     and b.batch_id <> all ($except::bigint[])
),
carried as materialized (
  {open_carried}
     and c.deadline_at between '-infinity' and statement_timestamp() and {batch_of_receipt} <> all ($except::bigint[])
),
extended as not materialized (
  select l.receipt_id from {schema}.leases l where l.{heap_scan} and l.deadline_at > statement_timestamp()
),
{open_attempts}
