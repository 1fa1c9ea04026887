-- Appends requests to cancel attempts, under their fences, and notifies their workers. Attempts that are not proved to be
-- open are left alone. Of two requests for one attempt the shorter times hold.
--
-- @param {named_batches}: each attempt once.
-- @param $grace_us bigint: microseconds of grace.
-- @param $force_us bigint: microseconds until the attempts are ended by force, unless a worker's lease needs more
--   (CancelRequest::force_after_lease).
-- @param $channel text: the workers' channel. These payloads have no lane.
-- @return {FindDueCancels}
-- @return told bigint: notifies.
with {clock},
{named_claims},
proved as materialized (
  select b.claim_slot, b.batch_id, j.job_id, j.run_lease, b.batch_id + j.place - 1 as receipt_id, b.worker_id
{proved}
),
appended as (
  insert into {schema}.cancel_requests as r
         (job_id, run_lease, claim_slot, batch_id, receipt_id, worker_id, grace_us, force_at)
  select p.job_id, p.run_lease, p.claim_slot, p.batch_id, p.receipt_id, p.worker_id, $grace_us, {clock_after}
    from proved p
   cross join clock
   cross join lateral (
     select greatest($force_us::bigint, (select w.lease_us + 1000000 from {schema}.workers w where w.worker_id = p.worker_id)) as us) as span
      on conflict (job_id, run_lease) do update
     set grace_us = least(r.grace_us, excluded.grace_us), force_at = least(r.force_at, excluded.force_at)
  returning r.*
)
select r.claim_slot, r.batch_id, r.receipt_id - r.batch_id + 1 as place, r.job_id, r.run_lease, r.grace_us,
       greatest(extract(epoch from r.force_at - clock.instant) * 1000000, 0)::bigint as force_in_us,
       (select count(pg_notify($channel, 'cancel:' || w.worker_id))
          from (select distinct a.worker_id from appended a) as w
         where w.worker_id is not null and (select pg_notification_queue_usage()) < 0.5) as told
  from appended r
 cross join clock
