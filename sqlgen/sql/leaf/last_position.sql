-- The last position drawn by any session, or 0. ReadPosition.sql explains the form.
coalesce(pg_sequence_last_value({position_seq}),
                case when has_sequence_privilege({position_seq}, 'select, usage') then 0 else currval({position_seq}) end)
