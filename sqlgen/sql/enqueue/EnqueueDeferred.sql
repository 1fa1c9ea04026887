-- Stores jobs until their run_at. By default the id comes from the sequence of positions; the state
-- is scheduled.
--
-- @param {EnqueueReady}
-- @param $run_at timestamptz[]: when they are due.
-- @return {EnqueueReady}
insert into {schema}.deferred_jobs (lane_id, run_at, kind, args, max_attempts, payload)
-- A deleted lane becomes NULL, which the table refuses: an error, not a lost job.
select case when {has_lanes} then j.lane_id end, j.run_at, j.kind, j.args, j.max_attempts, j.payload
  from unnest($lanes::bigint[], $kinds::text[], $args::jsonb[], $max_attempts::smallint[], $payloads::jsonb[], $run_at::timestamptz[])
       with ordinality as j (lane_id, kind, args, max_attempts, payload, run_at, place)
 order by j.place
returning job_id, pg_catalog.xid8send(pg_catalog.pg_current_xact_id()) as xid
