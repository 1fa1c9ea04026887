-- Locks all lanes of the queue $queue, in ascending order and with the timeouts and settings of LockLane.sql. Bitmap scans are
-- disabled too: they cannot stop at the first live entry, and never mark dead ones.
--
-- @param $queue text
-- @return lane_id bigint, priority smallint, enqueue_shard smallint: by priority and shard.
with locked as materialized (
  select l.*, set_config('lock_timeout', '1s', true) as waits,
         pg_advisory_xact_lock(({lock_class}::bigint << 32) | (l.lane_id & 4294967295))::text as lock,
         set_config('lock_timeout', '500ms', true) as later_waits
    from (select l.* from {schema}.queue_lanes l where l.queue = $queue order by l.lane_id offset 0) as l
)
select l.lane_id, l.priority, l.enqueue_shard
  from locked l
 where (select concat(case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'local', true) end,
                      set_config('plan_cache_mode', 'force_generic_plan', true), set_config('enable_seqscan', 'off', true),
                      set_config('enable_bitmapscan', 'off', true), set_config('work_mem', '16MB', true))) is not null
 order by l.priority, l.enqueue_shard
