-- The stored retention of completed jobs in microseconds, or NULL. Programs of v057 write only the second place.
greatest((select c.retention_us from {schema}.completed_retention c),
         (select o.retention_us from {schema}.retentions o where o.jobs = 'completed'))
