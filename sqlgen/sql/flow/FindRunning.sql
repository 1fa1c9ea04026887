-- Finds the open attempts of a queue, so that they count against new limits. A job whose ready row is gone has no keys.
--
-- @param $queue text
-- @param $group_by text, $order_by text: the arguments to group and order by, or NULL.
-- @return {CheckAttempts}
with lanes as materialized (select l.lane_id from {schema}.queue_lanes l where l.queue = $queue),
{open_of_lanes},
attempts as (
  select b.batch_id + u.place - 1 as receipt_id, coalesce(u.job_id, u.lane_seq) as job_id, b.ready_slot, b.lane_id, u.lane_seq
    from partly p
   cross join lateral (select b.* from {schema}.lease_claim_batches b where b.batch_id = p.batch_id offset 0) as b
   cross join lateral unnest(b.lane_seqs, b.job_ids) with ordinality as u (lane_seq, job_id, place)
   where (select receipts from open_receipts) @> (b.batch_id + u.place - 1)
   union all
  select c.receipt_id, c.job_id, c.ready_slot, c.lane_id, c.lane_seq
    from {schema}.lease_claims c
   where c.{heap_scan} and c.lane_id in (select lane_id from lanes) and (select receipts from open_receipts) @> c.receipt_id
)
select distinct on (a.receipt_id) a.receipt_id, a.job_id, f.group_name, f.order_name, true as is_open
  from attempts a
  left join lateral (select r.args from {schema}.ready_entries r
                      where r.ready_slot = a.ready_slot and r.lane_id = a.lane_id and r.lane_seq = a.lane_seq offset 0) as r on true
 cross join (select $group_by::text as group_by, $order_by::text as order_by) as k
 cross join {flow_keys}
 order by a.receipt_id
