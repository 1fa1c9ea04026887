-- Removes the effects of a margin on the two sequences whose values have a meaning. A wrong open_segment_seq makes claims search
-- every slot, and older releases take a claim's id straight from its sequence.
--
-- The update locks the ring, and its trigger sets open_segment_seq. Claims may allocate ids meanwhile, so the new value is far ahead.
--
-- Columns: none.
with ring as (
  update {schema}.queue_ring_state r
     set generation = r.generation
   where coalesce(pg_sequence_last_value({open_segment_seq}), 0) <> r.generation * 1024 + r.current_slot
      or pg_sequence_last_value({receipt_seq}) % 4096 <> 0
  returning true
)
select from ring
 where case when pg_sequence_last_value({receipt_seq}) % 4096 <> 0
            then setval({receipt_seq}, pg_sequence_last_value({receipt_seq}) / 4096 * 4096 + (1 << 30)) is null end
