-- Counts the slot's terminal rows other than failures inside the floor, in several rows per lane: lane_id, other, failed.
select b.lane_id, sum(b.completed_count) as other, 0 as failed
  from {schema}.receipt_completion_batches{in_slot} b
 where b.ready_slot = {slot}
 group by b.lane_id
 union all
select t.lane_id, -count(*), 0
  from {schema}.receipt_completion_tombstones{in_slot} t
 where t.ready_slot = {slot}
 group by t.lane_id
 union all
select d.lane_id, count(*) filter (where d.state <> 'failed'), count(*) filter (where d.state = 'failed')
  from {schema}.done_entries_{slot} d
 where not {is_carried}
 group by d.lane_id
