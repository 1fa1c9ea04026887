-- Reads the settings and the state of the queue $1 text. Like ReadPosition.sql, it runs after the lock and before the
-- transaction has an id.
--
-- Columns, in one row: now timestamptz, position bigint, paused bool, asked bool; settings_epoch bigint, settings_version
-- bigint and leaf/limit_columns.sql, NULL without limits; the columns of flow_queues, with `running` as attempts, NULL
-- before the first claim.
-- In a chain, the statement's own time precedes the wait for the lock, and would set the queue's clock back.
select clock_timestamp() as now, {last_position} as position,
       exists (select from {schema}.pauses p where p.until > statement_timestamp() and p.queue in ('', $1) and p.{heap_scan})
         or {is_copy} as paused,
       exists (select from {schema}.requests where {heap_scan}) as asked,
       q.epoch as settings_epoch, q.version as settings_version, {limit_columns},
       f.revision, f.epoch, f.version, f.clock, f.read_at, f.checked_at, f.running as attempts, f.level, f.level_at, f.counter,
       f.due_from, f.expires_from, f.attempts_from, f.rekey_after, f.review_from, f.sweep_group, f.sweep_order,
       f.heads
  from (select) as one
  left join {schema}.queue_limits q on q.queue = $1
  left join (select f.* from {schema}.flow_queues f where f.queue = $1 order by f.revision desc limit 1) as f on true
