-- Reads the stored retention of failures. Other releases may store further rows.
select r.jobs, r.retention_us from {schema}.retentions r where r.jobs in ('failed', 'dead_letter')
