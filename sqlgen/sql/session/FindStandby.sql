-- Columns: whether this session's commits wait for a synchronous standby; whether it receives no warnings; whether other
-- sessions' commits can wait.
select pg_catalog.current_setting('synchronous_standby_names') operator(pg_catalog.<>) ''
       and pg_catalog.current_setting('synchronous_commit') operator(pg_catalog.<>) all (array['off', 'local']),
       pg_catalog.current_setting('client_min_messages') operator(pg_catalog.=) 'error',
       pg_catalog.current_setting('synchronous_standby_names') operator(pg_catalog.<>) ''
