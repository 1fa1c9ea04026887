-- Finds the ranges that can hold unclaimed rows: the gaps of `spent (ready_slot, lane_id,
-- positions)`. Gaps with at most 32 spent positions between them are merged, because a probe costs
-- as much as reading some 30 rows; so queries that read a range must filter out spent rows. If many
-- gaps are close together, a range is read as one scan.
stretches as (
  select s.ready_slot, s.lane_id, lower(g) as lo, upper(g) as hi
    from spent s
   cross join lateral {gaps} as g
)
