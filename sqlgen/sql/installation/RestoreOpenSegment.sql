-- Rewrites the queue ring's cursor if open_segment_seq disagrees with it. The ring's trigger then sets that sequence,
-- and advances strays_seq.
update {schema}.queue_ring_state r
   set generation = r.generation
 where coalesce(pg_sequence_last_value({open_segment_seq}), 0) <> r.generation * 1024 + r.current_slot
