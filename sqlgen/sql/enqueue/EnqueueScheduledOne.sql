-- EnqueueScheduled.sql for one job.
--
-- @param $lane bigint, $kind text, $args jsonb, $max_attempts smallint, $payload jsonb
-- @param $run_at timestamptz, $delay_us bigint
-- @return {EnqueueReady}
insert into {schema}.deferred_jobs (lane_id, run_at, kind, args, max_attempts, payload)
select (select l.lane_id from {schema}.queue_lanes l where l.lane_id operator(pg_catalog.=) $lane),
       {run_time}, $kind, $args, $max_attempts, $payload
  from (select $run_at::pg_catalog.timestamptz as run_at, $delay_us::bigint as delay_us) as j
 where {is_later}
returning job_id, pg_catalog.xid8send(pg_catalog.pg_current_xact_id()) as xid
