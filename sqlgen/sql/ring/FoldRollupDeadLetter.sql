-- Adds the number of the slot's dead letters that are not to be kept to the permanent counts of their lanes, in lane order.
--
-- @param $cutoff timestamptz: NULL when the floor is off.
-- @return other bigint, failed bigint: what was added.
with folded as materialized (
  select d.lane_id, count(*) filter (where d.state <> 'failed') as other, count(*) filter (where d.state = 'failed') as failed
    from {schema}.done_entries_{slot} d
   where not {is_retained}
   group by d.lane_id
), {add_folded}
