-- What LeaveLogs.sql has said of the attempt `p` in this transaction: an object to merge into its payload. NULL for most attempts.
((select nullif(current_setting('awa.logs', true), '')::jsonb) -> (p.job_id || ':' || p.run_lease))
