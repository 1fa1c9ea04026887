-- The logs that the attempt `p` leaves, from leaf/left_progress.sql: an object to merge into its payload. NULL for most attempts.
((select logs from left_progress) -> (p.job_id || ':' || p.run_lease))
