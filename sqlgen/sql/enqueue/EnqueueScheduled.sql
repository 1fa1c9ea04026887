-- Stores jobs as EnqueueDeferred does, and computes their run times. Stores none if any is already due.
--
-- @param {EnqueueReady}
-- @param $run_at timestamptz[]: fixed run times, or NULL.
-- @param $delays_us bigint[]: delays in microseconds.
-- @return {EnqueueReady}
insert into {schema}.deferred_jobs (lane_id, run_at, kind, args, max_attempts, payload)
-- A deleted lane becomes NULL, which the table refuses: an error, not a lost job.
select case when {has_lanes} then j.lane_id end,
       {run_time}, j.kind, j.args, j.max_attempts, j.payload
  from unnest($lanes::bigint[], $kinds::text[], $args::jsonb[], $max_attempts::smallint[], $payloads::jsonb[], $run_at::timestamptz[], $delays_us::bigint[])
       with ordinality as j (lane_id, kind, args, max_attempts, payload, run_at, delay_us, place)
 where (select pg_catalog.bool_and({is_later})
          from rows from (pg_catalog.unnest((select $run_at::timestamptz[])), pg_catalog.unnest((select $delays_us::bigint[]))) as j (run_at, delay_us))
 order by j.place
returning job_id, pg_catalog.xid8send(pg_catalog.pg_current_xact_id()) as xid
