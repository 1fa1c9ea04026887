-- Shows the required standbys beside those that are connected.
select required, application_name, state, sync_state, flush_lag from current_setting('synchronous_standby_names') as required left join pg_stat_replication on true;
