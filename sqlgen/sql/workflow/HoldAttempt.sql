-- Takes the locks of FenceAttempt.sql in one of the worker's own transactions. The handler acts on what the transaction stores, so
-- that must survive a crash.
--
-- @param $claim_key int, $attempt_key int
select set_config('lock_timeout', '2s', true), set_config('awa.fenced', 'on', true),
       pg_advisory_xact_lock_shared({lock_class}, $claim_key::int), pg_advisory_xact_lock({lock_class} # 1, $attempt_key::int),
       case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'local', true) end
