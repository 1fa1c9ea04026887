-- Whether leaf/run_time.sql is in the future.
coalesce(j.run_at operator(pg_catalog.>) pg_catalog.statement_timestamp(), j.delay_us operator(pg_catalog.>) 0::bigint)
