-- Looks for commits in this database that have waited 10 s for a synchronous standby. PostgreSQL doesn't record when a wait began, so
-- this uses the start of the statement. A watchdog may cancel such waits sooner, so it also returns a row if this session's commits
-- would wait and no standby is connected.
select count(*) as sessions, (extract(epoch from min(a.query_start)) * 1000000)::bigint as since_us,
       current_setting('synchronous_standby_names') as standbys
  from pg_stat_activity a
 where a.datname = current_database() and a.wait_event = 'SyncRep'
having clock_timestamp() - min(a.query_start) >= interval '10 s'
    or current_setting('synchronous_standby_names') <> '' and current_setting('synchronous_commit') not in ('off', 'local')
       and not pg_is_in_recovery() and not exists (select from pg_stat_replication)
