-- Cancels an application's running statements at random. It prefers commits, which few transactions would otherwise reach.
-- The loop runs on the server, so that a busy client doesn't slow it.
create procedure pg_temp.cancel_statements(application text, seconds float8, inout cancelled bigint)
language plpgsql as $$
begin
  while clock_timestamp() < statement_timestamp() + make_interval(secs => seconds) loop
    cancelled := cancelled + (
      select count(pg_cancel_backend(pid))
        from pg_stat_get_activity(null)
       where application_name = application and state = 'active'
         and random() < case when query ~* '^commit|commit$' or wait_event ilike 'wal%' then 0.3 else 0.02 end);
    -- A transaction sees only one state of the sessions.
    commit;
    perform pg_sleep(0.005);
  end loop;
end $$
