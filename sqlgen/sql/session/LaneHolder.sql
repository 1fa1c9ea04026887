-- Finds the session that holds the lane {lane}. No time limit of the server ends a session whose client
-- takes no data from its socket, and a claim's answer can be larger than the socket's buffers.
--
-- Columns: its process id; role; application; seconds since its statement began; whether it has waited for its client
-- for so long that the client must be frozen or gone. NULL where this role may not see it.
-- The last column is whether its commit waits for a synchronous standby.
select l.pid, a.usename, a.application_name, floor(extract(epoch from clock_timestamp() - a.query_start)),
       a.wait_event = 'ClientWrite' and a.query_start < clock_timestamp() - interval '{stuck_s} s',
       a.wait_event = 'SyncRep'
  from pg_locks l
  left join pg_stat_activity a on a.pid = l.pid
 where l.locktype = 'advisory' and l.granted and l.objsubid = 1
   and l.database = (select d.oid from pg_database d where d.datname = current_database())
   and l.classid = ({lock_class}::bigint & 4294967295)::oid and l.objid = ({lane}::bigint & 4294967295)::oid
