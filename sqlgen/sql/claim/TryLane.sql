-- Locks a lane as LockLane does, if it is free; never waits.
--
-- Without the lock, ClaimReady does nothing in this transaction: statements that were sent together run whatever
-- this one answers.
--
-- @param $lane bigint
-- @return lock_timeout text, durable text, plans text, scans text: settings.
-- @return locked boolean
select set_config('lock_timeout', '500ms', true),
       case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'local', true) end,
       set_config('plan_cache_mode', 'force_generic_plan', true), set_config('enable_seqscan', 'off', true),
       set_config('awa.lane',
                  case when pg_try_advisory_xact_lock(({lock_class}::bigint << 32) | ($lane::bigint & 4294967295))
                       then $lane::bigint::text else '' end, true) <> '' as locked
