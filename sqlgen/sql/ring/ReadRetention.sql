-- Reads the stored retention.
--
-- Columns: failed_us, dead_letter_us and completed_us, each bigint or NULL.
select max(r.retention_us) filter (where r.jobs = 'failed') as failed_us,
       max(r.retention_us) filter (where r.jobs = 'dead_letter') as dead_letter_us,
       {completed_retention} as completed_us
  from {schema}.retentions r
