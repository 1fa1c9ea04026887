-- Finds all open attempts of a worker, and takes no fence. Reads all claims, as FindAbandoned.sql does, in the order in
-- which prune locks the tables.
--
-- @param $worker bigint
-- @return claim_slot int, batch_id bigint, place bigint, job_id bigint, run_lease bigint: the place is one-based.
-- @return claimed_at timestamptz
with own as materialized (
  select b.claim_slot, b.batch_id, b.claimed_at, b.lane_seqs, b.job_ids, b.run_leases,
         int8multirange(int8range(b.batch_id, b.batch_id + b.n)) - coalesce(c.receipts, '{}') as open
    from {schema}.lease_claim_batches b
   cross join lateral (
     select range_agg(x.receipts) as receipts
       from (select unnest(x.receipts) as receipts
               from {schema}.lease_claim_closure_batches x where x.claim_slot = b.claim_slot and x.batch_id = b.batch_id
              union all
             select int8range(x.receipt_id, x.receipt_id, '[]')
               from {schema}.lease_claim_closures x where x.claim_slot = b.claim_slot and x.batch_id = b.batch_id) as x) as c
   where b.worker_id = $worker::bigint
),
carried as materialized (
  {open_carried}
     and c.{heap_scan} and c.worker_id = $worker::bigint
)
select o.claim_slot, o.batch_id, u.place, coalesce(u.job_id, u.lane_seq) as job_id,
       coalesce(u.run_lease, o.run_leases[1]) as run_lease, o.claimed_at
  from own o
 cross join lateral unnest(o.lane_seqs, o.job_ids, o.run_leases) with ordinality as u (lane_seq, job_id, run_lease, place)
 where not isempty(o.open) and o.open @> (o.batch_id + u.place - 1)
 union all
select c.claim_slot, c.batch_id, c.place, c.job_id, c.run_lease, c.claimed_at
  from carried c
 order by claim_slot, batch_id, place
