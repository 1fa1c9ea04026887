-- When the new job `j` is due: at its run_at, or else after its delay_us.
coalesce(j.run_at, pg_catalog.statement_timestamp()
                operator(pg_catalog.+) (j.delay_us::pg_catalog.float8 operator(pg_catalog.*) interval '1 microsecond'))
