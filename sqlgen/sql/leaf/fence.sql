-- Takes the fences with the keys in $keys: see Fence.sql.
select set_config('lock_timeout', '1s', true),
       (select count(pg_advisory_xact_lock({lock_class}, f.key)) from unnest($keys::int[]) as f (key)),
       set_config('lock_timeout', '500ms', true), set_config('plan_cache_mode', 'force_generic_plan', true),
       set_config('enable_seqscan', 'off', true), set_config('awa.fenced', 'on', true)
