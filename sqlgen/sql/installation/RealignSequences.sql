-- Removes the effects of a margin on the two sequences whose values have a meaning. A wrong open_segment_seq makes claims search
-- every slot.
--
-- The update locks the ring, and its trigger sets open_segment_seq. Claims may allocate ids meanwhile, so the new value is far ahead.
with receipts as materialized (
  select coalesce(pg_sequence_last_value({receipt_seq}),
                  {schema}.restarted_at('lease_claim_receipt_id_seq')) % 4096 <> 0 as is_misaligned
),
ring as (
  update {schema}.queue_ring_state r
     set generation = r.generation
   where coalesce(pg_sequence_last_value({open_segment_seq}), 0) <> r.generation * 1024 + r.current_slot
      or (select is_misaligned from receipts)
  returning true
)
select from ring, receipts
 where case when receipts.is_misaligned
            then setval({receipt_seq}, (nextval({receipt_seq}) / 4096 - 1) * 4096 + (1 << 30)) is null end
