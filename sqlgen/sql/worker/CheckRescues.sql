-- Checks whether FindSilent.sql, FindDueCancels.sql or FindOverdue.sql could find anything. A claim that is past its deadline
-- counts even if it is closed, until its slot is pruned.
--
-- @param $silent_us bigint: as in FindSilent.sql.
-- @return may_be_due boolean
select exists (select from {schema}.workers w
                where w.{heap_scan}
                  and w.beat_at not between clock_timestamp() - interval '0.000001 s' * $silent_us::bigint and clock_timestamp())
       or exists (select from {schema}.cancel_requests c where c.{heap_scan} and c.force_at <= statement_timestamp())
       or exists (select from {schema}.lease_claim_batches b where b.deadline_at between '-infinity' and statement_timestamp())
       or exists (select from {schema}.lease_claims c where c.deadline_at between '-infinity' and statement_timestamp())
         as may_be_due
 where {is_read_committed} and (select {is_writable})
