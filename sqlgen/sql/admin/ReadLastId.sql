-- Reads the last position that any session has drawn. A job is called by its first position, so none has a larger id.
-- Without the privilege, PostgreSQL 18 returns NULL, so currval raises the error.
--
-- Columns: job_id bigint.
select coalesce(pg_sequence_last_value(s.id), case when has_sequence_privilege(s.id, 'select, usage') then 0 else currval(s.id) end) as job_id
  from (select {position_seq} as id) as s
