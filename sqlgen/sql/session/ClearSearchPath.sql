-- Makes names resolve in pg_catalog alone for the rest of a caller's transaction, and applies the planner settings of Begin.sql
-- and AvoidScans.sql. Saves the old values in settings that end with the transaction. Columns are computed in their order.
select pg_catalog.set_config('awa.search_path', pg_catalog.current_setting('search_path'), true),
       pg_catalog.set_config('search_path', '', true),
       pg_catalog.set_config('awa.jit', pg_catalog.current_setting('jit'), true),
       pg_catalog.set_config('jit', 'off', true),
       pg_catalog.set_config('awa.max_parallel_workers_per_gather', pg_catalog.current_setting('max_parallel_workers_per_gather'), true),
       pg_catalog.set_config('max_parallel_workers_per_gather', '0', true),
       pg_catalog.set_config('awa.enable_seqscan', pg_catalog.current_setting('enable_seqscan'), true),
       pg_catalog.set_config('enable_seqscan', 'off', true)
