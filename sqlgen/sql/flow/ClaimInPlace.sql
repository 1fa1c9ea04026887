-- Claims unclaimed jobs where they are, with the evidence and the receipts of a plain claim: one batch for each segment and lane.
-- If all are in one slot, the text names only its tables. The receipts are noted for StoreFlow.sql.
--
-- @param $slots int[], $lanes bigint[], $positions bigint[]: of each job.
-- @param $settled bigint: the producers of all positions up to this one have finished.
-- @param $attempted_at timestamptz: when the attempts begin.
-- @param $deadline_at timestamptz, $worker bigint: either may be NULL.
-- @return claim_slot int, batch_id bigint, place bigint: in the order of the jobs.
-- @return job_id bigint, run_lease bigint, attempt smallint, max_attempts smallint
-- @return run_at timestamptz, created_at timestamptz, traits int, kind text, args text, payload text
with taken as materialized (
  select r.*, a.nth, row_number() over (partition by r.ready_slot, r.ready_generation, r.lane_id order by r.lane_seq) as place
    from unnest((select $slots::int[]), $lanes::bigint[], $positions::bigint[]) with ordinality as a (slot, lane_id, lane_seq, nth)
   cross join lateral (select r.* from {schema}.ready_entries{in_slot} r
                        where r.ready_slot = a.slot and r.lane_id = a.lane_id and r.lane_seq = a.lane_seq offset 0) as r
),
parts as materialized (
  select p.*, (select current_slot from {schema}.claim_ring_state where {heap_scan}) as claim_slot, {next_batch} as batch_id
    from (select ready_slot, ready_generation, lane_id, {claim_batch}, range_agg(int8range(lane_seq, lane_seq, '[]')) as ranges
            from (select ready_slot, ready_generation, lane_id, lane_seq, job_id, run_lease, attempt
                    from taken
                   order by ready_slot, ready_generation, lane_id, lane_seq) as f
           group by ready_slot, ready_generation, lane_id
           order by ready_slot, ready_generation, lane_id) as p
),
evidence as (
  insert into {schema}.ready_claim_attempt_batches{in_slot}
         (ready_slot, ready_generation, lane_id, first_seq, last_seq, n, batch_id, spent_at, spent_to, ranges)
  select p.ready_slot, p.ready_generation, p.lane_id, p.first_seq, p.last_seq, p.n, p.batch_id, $attempted_at::timestamptz,
         least(p.last_seq, $settled::bigint), p.ranges
    from parts p
),
receipts as (
  insert into {schema}.lease_claim_batches
         (claim_slot, batch_id, ready_slot, ready_generation, lane_id, claimed_at, deadline_at, n, lane_seqs, job_ids, run_leases,
          attempts, worker_id)
  select p.claim_slot, p.batch_id, p.ready_slot, p.ready_generation, p.lane_id, $attempted_at, $deadline_at::timestamptz, p.n, p.lane_seqs, p.job_ids,
         p.run_leases, p.attempts, $worker::bigint
    from parts p
)
select (select min(claim_slot) from parts) as claim_slot,
       (select p.batch_id from parts p
         where (p.ready_slot, p.ready_generation, p.lane_id) = (f.ready_slot, f.ready_generation, f.lane_id)) as batch_id,
       f.place, f.job_id, f.run_lease + 1 as run_lease, (f.attempt + 1)::smallint as attempt, f.max_attempts, f.run_at, f.created_at,
       null::int as traits, f.kind, f.args::text as args, f.payload::text as payload
  from (select f.* from taken f order by f.nth offset 0) as f
 where (select set_config('awa.claimed_receipts', array(
                 select f.place - 1 + (select p.batch_id from parts p
                                        where (p.ready_slot, p.ready_generation, p.lane_id) = (f.ready_slot, f.ready_generation, f.lane_id))
                   from taken f
                  order by f.nth)::text, true)) is not null
