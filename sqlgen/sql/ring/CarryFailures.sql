-- Copies the slot's failures that lie inside the floor into the given segment, each as a wide row
-- at its own position, with its delta (R032-03 to R032-05). A narrow row without its body is left
-- out: SurveyTerminal counts it first.
--
-- $1 timestamptz: the cutoff. $2 int, $3 bigint: slot and generation to carry to. $4 bigint[]: the lanes to copy, or with
-- $5 boolean, those to leave out.
-- Columns, both bigint: rows inserted; deltas: their sum.
with chosen as not materialized (
  select d.* from {schema}.done_entries_{slot} d where {is_carried} and (d.lane_id = any ($4)) <> $5
), {carry_chosen}
