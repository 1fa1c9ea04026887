-- Reads the last position that any session has drawn. A job is called by its first position, so none has a larger id.
-- The function returns NULL for a restarted sequence, which may be far ahead: see sequences.sql.
-- Without the privilege, PostgreSQL 18's function returns NULL too, so currval raises the error.
--
-- @return job_id bigint
select coalesce(pg_sequence_last_value({position_seq}),
                case when not has_sequence_privilege({position_seq}, 'select, usage') then currval({position_seq}) end,
                {schema}.restarted_at('position_seq') - 1,
                pg_sequence_last_value({position_seq})) as job_id
