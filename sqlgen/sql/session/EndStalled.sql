-- Ends the session {pid} if it is still in the statement that began at {started}: a pooler may have handed it to another client.
-- One row if it was.
select pg_terminate_backend(a.pid)
  from pg_stat_activity a
 where a.pid = {pid} and extract(epoch from a.query_start) = {started}
