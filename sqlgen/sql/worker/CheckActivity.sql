-- Checks whether SampleActivity.sql could find something new. Every job that becomes available draws a position, and its
-- transaction keeps a lock on the sequence until it ends.
--
-- @param $last bigint: the last position before an earlier sample, or NULL.
-- @return locked boolean
select ({last_position} <> $last::bigint) is true
       or exists (select from {schema}.time_reports r where not r.is_sampled)
       or exists (select from pg_locks l
                   where l.relation = {position_seq} and l.mode = 'RowExclusiveLock' and l.pid is distinct from pg_backend_pid()
                     and l.database = (select d.oid from pg_database d where d.datname = current_database())) as locked
