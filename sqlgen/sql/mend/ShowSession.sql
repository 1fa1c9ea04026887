-- Shows a session.
select pid, usename, application_name, client_addr, state, xact_start, query from pg_stat_activity where pid = {pid};
