-- Finds the named claims that are in neither claim table: a failover lost them, or they were pruned.
--
-- @param $batches bigint[], $claimed_at timestamptz[]: the id of each, and when it was claimed.
-- @return batch_id bigint, claimed_at timestamptz
select distinct a.batch_id, a.claimed_at
  from unnest($batches::bigint[], $claimed_at::timestamptz[]) as a (batch_id, claimed_at)
 where not exists (select from {schema}.lease_claim_batches b
                    where b.batch_id = a.batch_id and b.claimed_at = a.claimed_at
                   offset 0)
   and (a.batch_id, a.claimed_at)
       not in (select {batch_of_receipt}, c.claimed_at from {schema}.lease_claims c where c.{heap_scan})
 order by a.batch_id, a.claimed_at
