-- Replaces the summaries of slot {slot}, if it is sealed. A lane with a running job in the slot gets none, because that job
-- can complete without another claim. One snapshot covers the claims, the completions and the open receipts.
--
-- Runs under LockRing, which excludes MoveCompleted: its trigger would miss the summaries that are written here.
with sealed as materialized (
  select s.generation from {schema}.queue_ring_slots s where s.slot = {slot} and s.state = 'sealed'
),
lanes as materialized (
  select distinct e.lane_id from {schema}.ready_claim_attempt_batches_{slot} e where exists (select from sealed)
),
counted as materialized (
  select b.lane_id, sum(b.completed_count) as completed, max(b.finalized_at) as newest_at
    from {schema}.receipt_completion_batches_{slot} b
   where exists (select from sealed)
   group by b.lane_id
),
{open_of_lanes},
running as materialized (
  select b.lane_id
    from {schema}.lease_claim_batches b
   where b.ready_slot = {slot} and (select receipts from open_receipts) && int8range(b.batch_id, b.batch_id + b.n)
   union
  select c.lane_id
    from {schema}.lease_claims c
   where c.ready_slot = {slot} and (select receipts from open_receipts) @> c.receipt_id
),
idle as materialized (
  select l.lane_id, l.completed, l.newest_at, {spent_to} as spent_to
    from (select lane_id, c.completed, c.newest_at from lanes full join counted c using (lane_id)) as l
   where l.lane_id not in (select lane_id from running)
),
dropped as (
  delete from {schema}.completion_summaries m where m.ready_slot = {slot} and m.lane_id not in (select lane_id from idle)
)
insert into {schema}.completion_summaries as m (ready_slot, lane_id, ready_generation, spent_to, evidence, completed, newest_at)
select {slot}, i.lane_id, (select generation from sealed), i.spent_to,
       (select count(*) from {schema}.ready_claim_attempt_batches_{slot} e where e.lane_id = i.lane_id and e.last_seq > i.spent_to),
       coalesce(i.completed, 0), i.newest_at
  from idle i
    on conflict (ready_slot, lane_id) do update
   set ready_generation = excluded.ready_generation, spent_to = excluded.spent_to, evidence = excluded.evidence,
       completed = excluded.completed, newest_at = excluded.newest_at
 where m is distinct from excluded
