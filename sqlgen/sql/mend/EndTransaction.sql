-- Terminates a session only while it is still in the reported transaction: pools reuse sessions, and systems reuse process ids.
select pg_terminate_backend({pid}) from pg_stat_activity where pid = {pid} and xact_start = '{started}+00';
