-- Gives an open attempt a lease in the open slot of the lease ring, under its fence, and deletes its previous lease from
-- whichever slot holds it. The deadline only grows, and stays NULL if the claim has none. `attempt_state.leased` sends the
-- attempt's outcome to the general path (R026-27).
--
-- The DELETE locks every lease partition before the statement's snapshot, so the slot read here cannot be pruned meanwhile.
--
-- @param {named_batches}: one attempt.
-- @param $span_us bigint: microseconds from now.
-- @param $state text: or NULL to keep it.
-- @return is_open boolean, _ text
with {clock},
{named_claims},
{held},
proved as materialized (
  select b.claim_slot, b.ready_slot, b.ready_generation, b.lane_id, b.lane_seqs[j.place] as lane_seq, j.job_id, j.run_lease,
         b.batch_id + j.place - 1 as receipt_id, b.deadline_at
{proved}
),
replaced as (
  delete from {schema}.leases l
   using proved p, held h
   where h.job_id = p.job_id and h.run_lease = p.run_lease
     and l.lease_slot = h.lease_slot and l.job_id = h.job_id and l.run_lease = h.run_lease
  returning l.state, l.deadline_at
),
leased as (
  insert into {schema}.leases
         (lease_slot, lease_generation, claim_slot, job_id, run_lease, receipt_id, ready_slot, ready_generation, lane_id,
          lane_seq, state, heartbeat_at, deadline_at)
  select s.current_slot, s.generation, p.claim_slot, p.job_id, p.run_lease, p.receipt_id, p.ready_slot, p.ready_generation,
         p.lane_id, p.lane_seq, coalesce($state::text, r.state, 'running'), clock.instant,
         case when p.deadline_at is not null then greatest(p.deadline_at, r.deadline_at, {clock_after}) end
    from proved p
   cross join clock
   cross join (select $span_us::bigint as us) as span
    -- The aggregates finish the DELETE before the INSERT, which may reuse its key.
   cross join (select max(d.state) as state, max(d.deadline_at) as deadline_at from replaced d) as r
    -- Without an open slot the value is NULL, which no partition accepts.
    left join {schema}.lease_ring_state s on s.{heap_scan}
),
flagged as (
  insert into {schema}.attempt_state as a (job_id, run_lease, heartbeat_at, leased)
  select p.job_id, p.run_lease, clock.instant, true from proved p cross join clock
      on conflict (job_id, run_lease) do update set leased = true where not a.leased
)
-- The worker relies on the new deadline, so it must survive a crash.
select exists (select from proved) as is_open,
       case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'local', true) end
