-- Adds the number of the slot's terminal rows that are not carried to the permanent counts of their
-- lanes, in lane order (R032-06). Counts the rows themselves, not the counters.
--
-- @param $cutoff timestamptz: NULL when the floor is off.
-- @return other bigint, failed bigint: what was added.
with folded as materialized (
  select lane_id, sum(other)::bigint as other, sum(failed)::bigint as failed
    from ({dropped}) as counted
   group by lane_id
), {add_folded}
