-- Looks for a leader that reads the stored retention, but does not apply that of failed jobs to dead letters.
select true as is_older
  from {schema}.leadership l
 where l.expires_at > clock_timestamp() and l.version_holder = l.holder and l.version < 60
   and (exists (select from {schema}.dead_letter_queues) or exists (select from {schema}.done_entries d where d.ready_slot >= 100))
