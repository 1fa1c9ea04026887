-- Reads the clock and all schedules with their options, by name.
--
-- Columns: those of ReadSchedules.sql; skip_overlap bool, skipped bigint, last_skipped_at timestamptz, error text,
-- job_options jsonb, undeclared_at timestamptz, is_undeclared bool, hook_queue text, offset_s int, offset_at timestamptz,
-- stopped_at timestamptz.
select n.now, s.name, s.expression, s.zone, s.queue, s.priority, s.enqueue_shard, s.kind, s.args, s.max_attempts, s.payload,
       s.catch_up, s.next_at, s.paused_by, s.resumed_at, s.last_at, s.last_job_id, s.declared_by, s.declared_at, s.worker_id,
       s.revision, exists (select from {schema}.workers w where w.worker_id = s.worker_id) as is_worker_known,
       s.skip_overlap, s.skipped, s.last_skipped_at, s.error, s.job_options, s.undeclared_at, {is_undeclared} as is_undeclared,
       s.job_options -> 'on_failure' ->> 'queue' as hook_queue, s.offset_s, s.offset_at, s.stopped_at
  from (select statement_timestamp() as now) n
  left join {schema}.schedules s on true
 order by s.name collate "C"
