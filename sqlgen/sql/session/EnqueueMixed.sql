-- EnqueueReady and EnqueueDeferred as one statement, for a caller's transaction.
--
-- @param {EnqueueReady}
-- @param $run_at timestamptz[]: when they are due, NULL for now.
-- @return {EnqueueReady}: the ready jobs first.
with jobs as (
  select j.*, {has_lanes} as has_lanes
    from unnest($lanes::bigint[], $kinds::text[], $args::jsonb[], $max_attempts::smallint[], $payloads::jsonb[], $run_at::timestamptz[])
         with ordinality as j (lane_id, kind, args, max_attempts, payload, run_at, place)
),
ready as (
  insert into {schema}.ready_entries
         (ready_slot, ready_generation, lane_id, kind, args, max_attempts, payload)
  select case when j.has_lanes then (select current_slot from {schema}.queue_ring_state) end,
         (select generation from {schema}.queue_ring_state),
         j.lane_id, j.kind, j.args, j.max_attempts, j.payload
    from jobs j
   where j.run_at is null
   order by j.place
  returning false as is_deferred, job_id
),
deferred as (
  insert into {schema}.deferred_jobs (lane_id, run_at, kind, args, max_attempts, payload)
  select case when j.has_lanes then j.lane_id end, j.run_at, j.kind, j.args, j.max_attempts, j.payload
    from jobs j
   where j.run_at is not null
   order by j.place
  returning true as is_deferred, job_id
)
select e.job_id, pg_catalog.xid8send(pg_catalog.pg_current_xact_id()) as xid
  from (table ready union all table deferred) as e
 order by e.is_deferred
