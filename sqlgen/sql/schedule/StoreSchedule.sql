-- Stores a schedule if it is as it was read. If another transaction is changing it, the statement waits for its end, and looks again.
-- Names are qualified, because this may run under a caller's search path.
--
-- @param $name text
-- @param $revision bigint: the revision that was read; 0: there was none.
-- @param $expression text, $zone text
-- @param $queue text, $priority smallint, $shard smallint, $kind text, $args jsonb: of the job.
-- @param $max_attempts smallint, $payload jsonb: its attempts given, and its payload or NULL.
-- @param $catch_up smallint: how many missed times get a job.
-- @param $next_at timestamptz: the next due time.
-- @param $paused_by text, $resumed_at timestamptz: who paused it, and when it was resumed; either may be NULL.
-- @param $last_at timestamptz, $last_job bigint: the last due time with a job, and the job, or NULL.
-- @param $declared_by text, $declared_at timestamptz, $worker bigint: which process declared it, when, and its worker.
-- @param $skip_overlap boolean: whether it skips overlapping runs.
-- @param $skipped bigint, $last_skipped_at timestamptz: how many it has skipped, and the last one or NULL.
-- @param $error text: why it is invalid, or NULL.
-- @param $job_options jsonb: the job's key and hook, or NULL.
-- @param $undeclared_at timestamptz: when its worker was found to have ended, or NULL.
-- @param $offset_s int, $offset_at timestamptz: the zone's offset from UTC at that occurrence.
-- @param $stopped_at timestamptz: when it was stopped.
-- @return locked boolean: whether it was stored.
with changed as (
  update {schema}.schedules s
     set revision = s.revision operator(pg_catalog.+) 1, expression = $expression::text, zone = $zone::text, queue = $queue::text, priority = $priority::smallint,
         enqueue_shard = $shard::smallint, kind = $kind::text, args = $args::jsonb, max_attempts = $max_attempts::smallint, payload = $payload::jsonb,
         catch_up = $catch_up::smallint, next_at = $next_at::timestamptz, paused_by = $paused_by::text, resumed_at = $resumed_at::timestamptz,
         last_at = $last_at::timestamptz, last_job_id = $last_job::bigint, declared_by = $declared_by::text, declared_at = $declared_at::timestamptz,
         worker_id = $worker::bigint, skip_overlap = $skip_overlap::boolean,
         skipped = $skipped::bigint, last_skipped_at = $last_skipped_at::timestamptz, error = $error::text,
         job_options = $job_options::jsonb,
         undeclared_at = $undeclared_at::timestamptz, offset_s = $offset_s::int, offset_at = $offset_at::timestamptz,
         stopped_at = $stopped_at::timestamptz
   where s.name operator(pg_catalog.=) $name::text and s.revision operator(pg_catalog.=) $revision::bigint
  returning s.name
),
made as (
  insert into {schema}.schedules
         (name, expression, zone, queue, priority, enqueue_shard, kind, args, max_attempts, payload, catch_up, next_at, paused_by,
          resumed_at, last_at, last_job_id, declared_by, declared_at, worker_id, skip_overlap, skipped,
          last_skipped_at, error, job_options, undeclared_at, offset_s, offset_at, stopped_at)
  select $name::text, $expression::text, $zone::text, $queue::text, $priority::smallint, $shard::smallint, $kind::text, $args::jsonb, $max_attempts::smallint, $payload::jsonb,
         $catch_up::smallint, $next_at::timestamptz, $paused_by::text, $resumed_at::timestamptz, $last_at::timestamptz, $last_job::bigint, $declared_by::text,
         $declared_at::timestamptz, $worker::bigint, $skip_overlap::boolean, $skipped::bigint,
         $last_skipped_at::timestamptz, $error::text, $job_options::jsonb, $undeclared_at::timestamptz,
         $offset_s::int, $offset_at::timestamptz, $stopped_at::timestamptz
   where $revision::bigint operator(pg_catalog.=) 0
      on conflict (name) do nothing
  returning name
)
select exists (select from changed) or exists (select from made) as locked
