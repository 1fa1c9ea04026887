-- Finds sessions that hold locks of the installation while their client has stalled in a statement that began over
-- {stalled_s} seconds ago. No setting of the server ends them: the idle timeout applies between statements, and
-- tcp_user_timeout neither on a Unix socket, nor behind a pooler, nor while the server waits for data.
--
-- Only Awa takes the locks of lanes, fences and rings, so their holders count on any connection. Other programs also
-- lock Awa's tables, as pg_dump does, and may take their time: there the statement must be Awa's own, and a COPY must
-- have fallen behind {upload_bytes_per_s} bytes a second. Sessions whose activity this role may not see are left out.
--
-- A client may only be slow, so it must also be in somebody's way: it blocks a session now, or the asker was just refused
-- a lock of Awa's ({wants_locks}) or a table ({wants_tables}).
--
-- Columns: process id; role; application; seconds since the statement began; when it began, in seconds since 1970.
with waiting as materialized (
  select a.pid, a.usename, a.application_name, a.query_start, a.wait_event,
         extract(epoch from clock_timestamp() - a.query_start) as age_s,
         a.application_name = 'awa' and strpos(a.query, '"' || replace({schema_name}, '"', '""') || '".') > 0 as is_own,
         exists (select from pg_locks b where not b.granted and a.pid = any (pg_blocking_pids(b.pid))) as blocks
    from pg_stat_activity a
   where a.datname = current_database() and a.backend_type = 'client backend'
     and (a.wait_event = 'ClientWrite' or a.wait_event = 'ClientRead' and a.state = 'active')
     and a.query_start < clock_timestamp() - interval '{stalled_s} s'
)
select w.pid, w.usename, w.application_name, floor(w.age_s), extract(epoch from w.query_start)
  from waiting w
 where exists (
         select from pg_locks l
           left join pg_class c on c.oid = l.relation and c.relnamespace = to_regnamespace(quote_ident({schema_name}))
          where l.pid = w.pid and l.granted
            and ((w.blocks or {wants_locks})
                 and (l.locktype = 'advisory' and l.classid = ({lock_class}::bigint & 4294967295)::oid
                      or l.mode = 'RowShareLock' and right(c.relname, 11) = '_ring_state')
                 or (w.blocks or {wants_tables}) and c.oid is not null and w.is_own and w.wait_event = 'ClientWrite'))
    or (w.blocks or {wants_tables}) and w.is_own and exists (
         select from pg_stat_progress_copy p
           join pg_class c on c.oid = p.relid and c.relnamespace = to_regnamespace(quote_ident({schema_name}))
          where p.pid = w.pid and p.bytes_processed < (w.age_s - {stalled_s}) * {upload_bytes_per_s})
