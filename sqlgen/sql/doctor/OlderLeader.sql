-- Looks for a leader that ignores the stored retention, because its program predates schema v045.
select true as is_older
  from {schema}.leadership l
 where l.expires_at > clock_timestamp()
   and l.version_holder is distinct from l.holder
   and exists (select from {schema}.retentions r where r.jobs in ('failed', 'dead_letter'))
