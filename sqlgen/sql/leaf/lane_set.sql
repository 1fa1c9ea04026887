-- The `lanes (lane_id)` as a multirange, in which a lookup is a binary search. For a join, the planner may choose a
-- nested loop over thousands of lanes.
lane_set as materialized (
  select coalesce(range_agg(int8range(l.lane_id, l.lane_id, '[]')), '{}') as ids from lanes l
)
