-- The compact successes of at least the lanes of `pairs`, in rows with their number and the time of the newest. A slot is
-- read directly unless all their summaries hold.
{summaries},
completions (slot, lane_id, n, newest_at) as not materialized (
  select m.slot, m.lane_id, m.completed, m.newest_at
    from summaries m
   where m.completed > 0 and m.slot = any ((select slots from current_slots)::int[])
   union all
  select s.slot, b.lane_id, b.completed_count, b.finalized_at
    from {schema}.queue_ring_slots s
   cross join lateral (select b.lane_id, b.completed_count, b.finalized_at
                         from {schema}.receipt_completion_batches b
                        where b.ready_slot = s.slot and b.{heap_scan}
                       offset 0) as b
   where s.slot >= 0 and s.slot < 1000000 and s.slot <> all ((select slots from current_slots)::int[])
)
