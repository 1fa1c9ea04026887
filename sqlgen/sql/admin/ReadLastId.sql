-- Reads the last position that any session has drawn. A job is called by its first position, so none has a larger id.
-- The function returns NULL for a restarted sequence, which may be far ahead: see sequences.sql.
--
-- Columns: job_id bigint.
select coalesce(pg_sequence_last_value({position_seq}),
                {schema}.restarted_at('position_seq') - 1,
                pg_sequence_last_value({position_seq})) as job_id
