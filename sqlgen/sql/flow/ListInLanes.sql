-- Lists up to $max_rows unclaimed jobs in the lanes of $queue, after the position $after. Their keys are the
-- arguments $group_by and $order_by, which may be NULL.
--
-- @param $queue text, $group_by text, $order_by text, $after bigint, $max_rows bigint
-- @return job_id bigint, lane_id bigint, ready_slot int, lane_seq bigint, group_name text, order_name text: by position.
with lanes as materialized (select l.lane_id from {schema}.queue_lanes l where l.queue = $queue),
{unclaimed},
next as materialized (
  select r.*
    from stretches s
    join spent p on p.ready_slot = s.ready_slot and p.lane_id = s.lane_id
   cross join lateral (
     select r.job_id, r.lane_id, r.ready_slot, r.lane_seq, r.args
       from {schema}.ready_entries r
      where r.ready_slot = s.ready_slot and r.lane_id = s.lane_id
        and r.lane_seq >= greatest(s.lo, $after::bigint + 1) and r.lane_seq < s.hi
        and not p.positions @> r.lane_seq
      order by r.lane_seq
      limit $max_rows::bigint) as r
   order by r.lane_seq
   limit $max_rows::bigint
)
select r.job_id, r.lane_id, r.ready_slot, r.lane_seq, f.group_name, f.order_name
  from next r
 cross join (select $group_by::text as group_by, $order_by::text as order_by) as k
 cross join {flow_keys}
 order by r.lane_seq
