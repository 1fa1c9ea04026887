-- Reads the stored retention.
--
-- @return failed_us bigint, dead_letter_us bigint, completed_us bigint: each may be NULL.
select max(r.retention_us) filter (where r.jobs = 'failed') as failed_us,
       max(r.retention_us) filter (where r.jobs = 'dead_letter') as dead_letter_us,
       (select c.retention_us from {schema}.completed_retention c) as completed_us
  from {schema}.retentions r
