-- Looks for commits in this database that have waited 10 s for a synchronous standby. PostgreSQL doesn't record when a wait began, so
-- this uses the start of the statement.
select count(*) as sessions, (extract(epoch from min(a.query_start)) * 1000000)::bigint as since_us,
       current_setting('synchronous_standby_names') as standbys
  from pg_stat_activity a
 where a.datname = current_database() and a.wait_event = 'SyncRep'
having clock_timestamp() - min(a.query_start) >= interval '10 s'
