-- Reads the earlier worker deaths of attempts' jobs, and the start markers (MarkStarted.sql) of their workers. Omits
-- attempts that no worker claimed. A count that is missing or malformed reads as 0.
--
-- @param $claim_slots int[], $batches bigint[], $places int[], $jobs bigint[], $run_leases bigint[]: of each attempt; places are
--   one-based.
-- @return receipt_id bigint, worker_id bigint: by receipt.
-- @return has_marker boolean: whether the worker has a marker.
-- @return is_marked boolean: whether it names this attempt.
-- @return total int, blamed int, unexplained int, suspect boolean
with markers as materialized (
  select p.worker_id, p.job_id, -p.run_lease as run_lease from {schema}.attempt_progress p where p.run_lease < 0
)
select a.batch_id + a.place - 1 as receipt_id, b.worker_id,
       b.worker_id in (select m.worker_id from markers m) as has_marker,
       (b.worker_id, a.job_id, a.run_lease) in (select m.worker_id, m.job_id, m.run_lease from markers m) as is_marked,
       coalesce(left(substring(r.deaths ->> 'total' from '^[0-9]+$'), 9)::int, 0) as total,
       coalesce(left(substring(r.deaths ->> 'blamed' from '^[0-9]+$'), 9)::int, 0) as blamed,
       coalesce(left(substring(r.deaths ->> 'unexplained' from '^[0-9]+$'), 9)::int, 0) as unexplained,
       coalesce(r.deaths -> 'suspect' = 'true'::jsonb, false) as suspect
  from unnest($claim_slots::int[], $batches::bigint[], $places::int[], $jobs::bigint[], $run_leases::bigint[])
       as a (claim_slot, batch_id, place, job_id, run_lease)
 cross join lateral (
   select b.worker_id, b.ready_slot, b.ready_generation, b.lane_id, b.lane_seqs[a.place] as lane_seq
     from {schema}.lease_claim_batches b
    where b.claim_slot = a.claim_slot and b.batch_id = a.batch_id and b.worker_id is not null
    union all
   select c.worker_id, c.ready_slot, c.ready_generation, c.lane_id, c.lane_seq
     from {schema}.lease_claims c
    where c.receipt_id = a.batch_id + a.place - 1 and c.worker_id is not null
    limit 1) as b
  left join lateral (
    select r.payload -> 'deaths' as deaths
      from {schema}.ready_entries r
     where r.ready_slot = b.ready_slot and r.ready_generation = b.ready_generation
       and r.lane_id = b.lane_id and r.lane_seq = b.lane_seq
    offset 0) as r on true
 order by receipt_id
