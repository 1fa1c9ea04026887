-- Finds the server process {pid} that was started at {started_at}, in seconds since 1970. No row:
-- it is gone.
-- Columns: its state in PostgreSQL's words, or SyncRep if its commit waits for a synchronous standby; NULL where this role may not see it.
select case a.wait_event when 'SyncRep' then a.wait_event else a.state end
  from pg_stat_activity a
 where a.pid = {pid}
   and ({started_at} is null or a.backend_start is null or extract(epoch from a.backend_start) = {started_at})
