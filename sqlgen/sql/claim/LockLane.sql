-- Locks a lane for the rest of the transaction; waits.
--
-- Advisory locks of one key and of two keys never conflict. Lanes use one key of 64 bits: the
-- installation's class in the upper half, the lane in the lower; fences use two keys (Fence.sql).
-- If anything else in the database uses the same number, the only cost is waiting.
--
-- Forces the commit to this server's disk before it is answered, also if the role's synchronous_commit
-- is off: if a crash undid a claim, its jobs would be claimed again while the first handlers still run.
--
-- Waits for at most 1 s, whatever the role's lock_timeout is: then the claim is refused, and its worker
-- looks for the session that holds the lane. Later statements of the transaction wait for at most 500 ms
-- for each lock: other claims need the lane meanwhile. Columns are computed in their order; the last tells
-- ClaimReady which lane this transaction has.
--
-- Later statements are planned once for each connection. Left to itself, PostgreSQL would plan them six times before it
-- keeps a plan, and others would wait for the lane meanwhile. Sequential scans are disabled: see session/AvoidScans.sql.
--
-- @param $lane bigint
select set_config('lock_timeout', '1s', true),
       pg_advisory_xact_lock(({lock_class}::bigint << 32) | ($lane::bigint & 4294967295)),
       set_config('lock_timeout', '500ms', true),
       case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'local', true) end,
       set_config('plan_cache_mode', 'force_generic_plan', true), set_config('enable_seqscan', 'off', true),
       set_config('awa.lane', $lane::bigint::text, true)
