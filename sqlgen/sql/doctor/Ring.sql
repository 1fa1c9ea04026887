-- Looks at the slots of the job ring, and for the oldest job of each that nobody has claimed.
with lanes as materialized (
  select l.lane_id from {schema}.queue_lanes l
),
{unclaimed_of_many},
waiting as materialized (
  select distinct on (s.ready_slot) s.ready_slot, s.lane_id, f.job_id, f.run_at
    from stretches s
   cross join lateral (
     select r.lane_seq, r.job_id, r.run_at
       from {schema}.ready_entries r
      where r.ready_slot = s.ready_slot and r.lane_id = s.lane_id
        and r.lane_seq >= s.lo and r.lane_seq < s.hi
        and not s.positions @> r.lane_seq
      order by r.lane_seq
      limit 1) as f
   order by s.ready_slot, f.run_at, f.job_id
)
select s.slot, s.generation, s.state, (extract(epoch from s.opened_at) * 1000000)::bigint as opened_us,
       (extract(epoch from s.sealed_at) * 1000000)::bigint as sealed_us,
       l.queue, w.job_id as job, (extract(epoch from w.run_at) * 1000000)::bigint as due_us
  from {schema}.queue_ring_slots s
  left join waiting w on w.ready_slot = s.slot
  left join {schema}.queue_lanes l on l.lane_id = w.lane_id
 order by s.generation, s.slot
