-- Locks a lane as LockLane does, if it is free; never waits. $1 bigint: the lane.
--
-- Without the lock, ClaimReady does nothing in this transaction: statements that were sent together run whatever
-- this one answers.
--
-- Columns: locked bool.
select set_config('lock_timeout', '500ms', true),
       case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'local', true) end,
       set_config('plan_cache_mode', 'force_generic_plan', true), set_config('enable_seqscan', 'off', true),
       set_config('awa.lane',
                  case when pg_try_advisory_xact_lock(({lock_class}::bigint << 32) | ($1::bigint & 4294967295))
                       then $1::bigint::text else '' end, true) <> '' as locked
