-- Finds sessions that hold fences of claims, with the claims' keys (Fence.sql) in {keys}: every role of the database
-- can take such a lock. Leaves out sessions of the same role that took it a moment ago, as workers do to store ends.
--
-- Columns: the key, as an unsigned number; process id; role; application; seconds since its transaction began, or its last
-- statement where it has none: the lock lasts as long as the session then. NULL where this role may not see it.
-- The last column is whether its commit waits for a synchronous standby.
select l.objid, l.pid, a.usename, a.application_name,
       floor(extract(epoch from clock_timestamp() - coalesce(a.xact_start, a.query_start))),
       a.wait_event = 'SyncRep'
  from pg_locks l
  left join pg_stat_activity a on a.pid = l.pid
 where l.locktype = 'advisory' and l.granted and l.objsubid = 2 and l.pid <> pg_backend_pid()
   and l.database = (select d.oid from pg_database d where d.datname = current_database())
   and (a.usename = current_user and coalesce(greatest(a.xact_start, a.state_change), a.query_start) > clock_timestamp() - interval '2 s') is not true
   and l.classid = ({lock_class}::bigint & 4294967295)::oid and l.objid = any ('{keys}'::oid[])
