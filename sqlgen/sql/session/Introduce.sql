-- Columns: the server process's id; when it was started, in seconds since 1970, and how many seconds ago, both NULL where
-- this role may not see it; when the server was started; whether it is a standby; whether it
-- refuses writes; settings.
--
-- The session is the client's own only if its process id is the one announced to the client,
-- {announced}. Then the server ends it, and frees its locks, if the client takes no data for 10 s
-- (H65). It also checks every second during a statement whether the client has closed the connection, which is how a
-- dropped call is stopped. Only on Linux: other systems would log at each connection that they can't.
-- Keepalives end the session of a host that has vanished, which would count against connection limits for hours.
select pg_backend_pid(), extract(epoch from a.backend_start), extract(epoch from clock_timestamp() - a.backend_start),
       extract(epoch from pg_postmaster_start_time()), pg_is_in_recovery(),
       current_setting('transaction_read_only')::boolean,
       case when pg_backend_pid() = {announced} and version() like '%linux%'
            then set_config('tcp_user_timeout', '10s', false) end,
       case when pg_backend_pid() = {announced} and version() like '%linux%'
             and current_setting('client_connection_check_interval', true) is not null
            then set_config('client_connection_check_interval', '1s', false) end,
       case when pg_backend_pid() = {announced} and version() like '%linux%'
            then set_config('tcp_keepalives_idle', '30s', false) || set_config('tcp_keepalives_interval', '5s', false) end
  from (select) as one
  left join pg_stat_activity a on a.pid = pg_backend_pid()
