-- Limits lock waits of the transaction's later statements to 500 ms each: others need the locks that it holds
-- already. A transaction that waits longer is refused, which frees all its locks, and is tried again. They are planned once
-- for each connection, as in LockLane.sql.
--
-- @return exact boolean
select set_config('lock_timeout', '500ms', true) is not null
       and set_config('plan_cache_mode', 'force_generic_plan', true) is not null
       and set_config('enable_seqscan', 'off', true) is not null as exact
