-- Looks for a margin on the sequences that RealignSequences.sql repairs.
-- A rotation moves open_segment_seq before it commits, so a margin can appear briefly.
-- Without the privilege, PostgreSQL 18's pg_sequence_last_value returns NULL, so currval raises the error.
select true as has_margin
  from {schema}.queue_ring_state r
 cross join coalesce(pg_sequence_last_value({receipt_seq}), {schema}.restarted_at('lease_claim_receipt_id_seq')) as receipt
 cross join coalesce(pg_sequence_last_value({open_segment_seq}),
                     case when not has_sequence_privilege({open_segment_seq}, 'select, usage') then currval({open_segment_seq}) end,
                     0) as open_segment
 where open_segment <> r.generation * 1024 + r.current_slot
    or receipt % 4096 <> 0
