-- Reads the clock and all schedules, by name.
--
-- The columns of the table are NULL if there is no schedule.
--
-- @return now timestamptz, name text, expression text, zone text, queue text, priority smallint, enqueue_shard smallint
-- @return kind text, args jsonb, max_attempts smallint, payload jsonb, catch_up smallint, next_at timestamptz, paused_by text
-- @return resumed_at timestamptz, last_at timestamptz, last_job_id bigint, declared_by text, declared_at timestamptz
-- @return worker_id bigint, revision bigint
-- @return is_worker_known boolean: whether the worker that declared it runs.
select n.now, s.name, s.expression, s.zone, s.queue, s.priority, s.enqueue_shard, s.kind, s.args, s.max_attempts, s.payload,
       s.catch_up, s.next_at, s.paused_by, s.resumed_at, s.last_at, s.last_job_id, s.declared_by, s.declared_at, s.worker_id,
       s.revision, exists (select from {schema}.workers w where w.worker_id = s.worker_id) as is_worker_known
  from (select statement_timestamp() as now) n
  left join {schema}.schedules s on true
 order by s.name collate "C"
