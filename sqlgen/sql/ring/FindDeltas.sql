-- Finds the slots with history that have pending deltas, ascending, with open slots (R026-24). Slots of dead letters stay open for
-- days, and TRUNCATE has a price: they count from $deltas_min deltas on.
--
-- @param $deltas_min bigint
-- @return slot int
select s.slot
  from {schema}.queue_ring_slots s
 where (select true from {schema}.queue_terminal_count_deltas d where d.ready_slot = s.slot limit 1)
 union all
select s.slot
  from {schema}.dead_letter_ring_slots s
 where (select true from {schema}.queue_terminal_count_deltas d where d.ready_slot = s.slot offset $deltas_min::bigint - 1 limit 1)
 order by slot
