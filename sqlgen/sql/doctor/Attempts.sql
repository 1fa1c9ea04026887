-- Looks for the oldest attempt that has not ended, in each slot of the job ring: the slot is not emptied before.
with issued (batch_id, receipts) as not materialized (
  select b.batch_id, int8range(b.batch_id, b.batch_id + b.n)
    from {schema}.lease_claim_batches b
),
closed_together (batch_id, receipts) as not materialized (
  select c.batch_id, c.receipts
    from {schema}.lease_claim_closure_batches c
),
closed_singly (slot, batch_id, receipt_id) as not materialized (
  select c.claim_slot, c.batch_id, c.receipt_id
    from {schema}.lease_claim_closures c
),
{unproved},
{open_receipts},
attempts as (
  select b.ready_slot, b.lane_id, b.claimed_at, b.batch_id + o.place - 1 as receipt_id,
         coalesce(b.job_ids[o.place], b.lane_seqs[o.place]) as job_id
    from open_receipts r
   cross join lateral unnest(r.receipts) as u (receipts)
    join {schema}.lease_claim_batches b on int8range(b.batch_id, b.batch_id + b.n) && u.receipts
   cross join lateral (select (greatest(lower(u.receipts), b.batch_id) - b.batch_id + 1)::int as place) as o
   union all
  select c.ready_slot, c.lane_id, c.claimed_at, c.receipt_id, c.job_id
    from ({open_carried}) as c
)
select distinct on (a.ready_slot) a.ready_slot as slot, l.queue, (extract(epoch from a.claimed_at) * 1000000)::bigint as claimed_us,
       a.job_id as job
  from attempts a
  left join {schema}.queue_lanes l on l.lane_id = a.lane_id
 order by a.ready_slot, a.claimed_at, a.receipt_id
