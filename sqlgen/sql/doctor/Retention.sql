-- Reads the stored retention.
select r.jobs, r.retention_us from {schema}.retentions r
