-- The sealed slots that have summaries (docs/internals/storage.md#summaries). Summaries are trusted only if the counters are.
summarized_slots as materialized (
  select s.slot, s.generation
    from {schema}.queue_ring_slots s
   where s.slot >= 0 and s.slot < 1000000 and s.state = 'sealed'
     and (select m.ready_generation from {schema}.completion_summaries m where m.ready_slot = s.slot order by m.lane_id limit 1)
         = s.generation
     and (select t.trusted from {schema}.terminal_count_trust t where t.{heap_scan})
)
