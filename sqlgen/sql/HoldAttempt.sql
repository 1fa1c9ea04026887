-- Takes the locks of FenceAttempt.sql in one of the worker's own transactions: $1 int, the claim's key; $2 int, the attempt's.
select set_config('lock_timeout', '2s', true),
       pg_advisory_xact_lock_shared({lock_class}, $1::int), pg_advisory_xact_lock({lock_class} # 1, $2::int)
