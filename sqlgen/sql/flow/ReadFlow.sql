-- Reads the settings and the state of the queue $queue. Like ReadPosition.sql, it runs after the lock and before the
-- transaction has an id.
--
-- In a chain, the statement's own time precedes the wait for the lock, and would set the queue's clock back.
--
-- Returns one row. From `revision` on it has the columns of flow_queues, with `running` as attempts, NULL before the first claim.
--
-- @param $queue text
-- @return now timestamptz, position bigint, paused boolean, asked boolean
-- @return settings_epoch bigint, settings_version bigint, {limit_columns}: NULL without limits.
-- @return revision bigint, epoch bigint, version bigint, clock bigint, read_at timestamptz, checked_at bigint, attempts bigint
-- @return level bigint, level_at bigint, counter bigint, due_from bigint, expires_from bigint, attempts_from bigint
-- @return rekey_after bigint, review_from text, sweep_group text, sweep_order text, heads bigint
select clock_timestamp() as now, {last_position} as position,
       exists (select from {schema}.pauses p where p.until > statement_timestamp() and p.queue in ('', $queue) and p.{heap_scan})
         or {is_copy} as paused,
       exists (select from {schema}.requests where {heap_scan}) as asked,
       q.epoch as settings_epoch, q.version as settings_version, {limit_columns},
       f.revision, f.epoch, f.version, f.clock, f.read_at, f.checked_at, f.running as attempts, f.level, f.level_at, f.counter,
       f.due_from, f.expires_from, f.attempts_from, f.rekey_after, f.review_from, f.sweep_group, f.sweep_order,
       f.heads
  from (select) as one
  left join {schema}.queue_limits q on q.queue = $queue
  left join (select f.* from {schema}.flow_queues f where f.queue = $queue order by f.revision desc limit 1) as f on true
