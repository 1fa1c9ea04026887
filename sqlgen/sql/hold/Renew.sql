-- Restarts the idle timeout of a hold, and fails if its transaction has ended.
--
-- Column: a session that has waited seconds for the hold; no row if there is none. The dump may be queued behind that
-- session, in a deadlock that the server cannot see. The brief lock requests of prunes and migrations don't count.
with waiting as materialized (
  select l.pid from pg_locks l
   where not l.granted and l.mode = 'AccessExclusiveLock' and l.waitstart < clock_timestamp() - interval '3 s'
)
select w.pid from waiting w where pg_backend_pid() = any (pg_blocking_pids(w.pid)) limit 1
