-- Restores the settings that ClearSearchPath saved.
select pg_catalog.set_config('search_path', pg_catalog.current_setting('awa.search_path'), true),
       pg_catalog.set_config('jit', pg_catalog.current_setting('awa.jit'), true),
       pg_catalog.set_config('max_parallel_workers_per_gather', pg_catalog.current_setting('awa.max_parallel_workers_per_gather'), true),
       pg_catalog.set_config('enable_seqscan', pg_catalog.current_setting('awa.enable_seqscan'), true)
