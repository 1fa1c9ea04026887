-- Finds those of `lanes` whose queue keeps dead letters, with the open slot for these. Mostly no queue does, and that is one
-- look.
dead_letters as materialized (
  select l.lane_id, s.current_slot as slot, s.generation
    from lanes n
   cross join lateral (select l.lane_id, l.queue from {schema}.queue_lanes l where l.lane_id = n.lane_id offset 0) as l
   cross join lateral (select from {schema}.dead_letter_queues q where q.queue = l.queue offset 0) as q
   cross join {schema}.dead_letter_ring_state s
   where (select exists (select from {schema}.dead_letter_queues where {heap_scan}))
)
