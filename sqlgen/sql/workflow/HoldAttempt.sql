-- Takes the locks of FenceAttempt.sql in one of the worker's own transactions: $1 int, the claim's key; $2 int, the attempt's.
-- The handler acts on what the transaction stores, so that must survive a crash.
select set_config('lock_timeout', '2s', true), set_config('awa.fenced', 'on', true),
       pg_advisory_xact_lock_shared({lock_class}, $1::int), pg_advisory_xact_lock({lock_class} # 1, $2::int),
       case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'local', true) end
