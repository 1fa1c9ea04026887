-- Adds the number of the slot's terminal rows that are not carried to the permanent counts of their
-- lanes, in lane order (R032-06). Counts the rows themselves, not the counters.
--
-- $1 timestamptz: the cutoff, NULL when the floor is off.
-- Columns, both bigint: other, failed: what was added.
with folded as materialized (
  select lane_id, sum(other)::bigint as other, sum(failed)::bigint as failed
    from (select b.lane_id, sum(b.completed_count) as other, 0 as failed
            from {schema}.receipt_completion_batches_{slot} b
           group by b.lane_id
           union all
          select t.lane_id, -count(*), 0
            from {schema}.receipt_completion_tombstones_{slot} t
           group by t.lane_id
           union all
          select d.lane_id, count(*) filter (where d.state <> 'failed'), count(*) filter (where d.state = 'failed')
            from {schema}.done_entries_{slot} d
           where not {is_carried}
           group by d.lane_id) as counted
   group by lane_id
), {add_folded}
