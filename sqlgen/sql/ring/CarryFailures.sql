-- Copies the slot's failures that lie inside the floor into the given segment, each as a wide row
-- at its own position, with its delta (R032-03 to R032-05). A narrow row without its body is left
-- out: SurveyTerminal counts it first.
--
-- @param $cutoff timestamptz
-- @param $to_slot int, $to_generation bigint: where to carry them.
-- @param $lanes bigint[], $except boolean: the lanes to copy, or with $except, those to leave out.
-- @return rows bigint, deltas bigint: the rows inserted, and the sum of their deltas.
with chosen as not materialized (
  select d.* from {schema}.done_entries_{slot} d where {is_carried} and (d.lane_id = any ($lanes)) <> $except
), {carry_chosen}
