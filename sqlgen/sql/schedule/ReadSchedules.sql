-- Reads the clock and all schedules, by name.
--
-- Columns: now timestamptz; then those of the table, which are NULL if there is none; is_worker_known bool: whether the worker
-- that declared it runs.
select n.now, s.name, s.expression, s.zone, s.queue, s.priority, s.enqueue_shard, s.kind, s.args, s.max_attempts, s.payload,
       s.catch_up, s.next_at, s.paused_by, s.resumed_at, s.last_at, s.last_job_id, s.declared_by, s.declared_at, s.worker_id,
       s.revision, exists (select from {schema}.workers w where w.worker_id = s.worker_id) as is_worker_known
  from (select statement_timestamp() as now) n
  left join {schema}.schedules s on true
 order by s.name collate "C"
