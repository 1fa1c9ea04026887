-- Finds those of some jobs that wait in lanes. A moved job has an index entry. OFFSET keeps the probes probes.
--
-- @param $jobs bigint[]
-- @return ready_slot int, lane_id bigint, lane_seq bigint: by lane and position.
with named as materialized (
  select distinct unnest($jobs::bigint[]) as job_id
),
sought as materialized (
  select array_agg(n.job_id) as jobs, min(n.job_id) as lo, max(n.job_id) as hi, count(*) as n from named n
),
{unmoved},
found as materialized (
  select r.ready_slot, r.lane_id, r.lane_seq from unmoved r
   union all
  select r.*
    from named n
   cross join lateral (select r.ready_slot, r.lane_id, r.lane_seq
                         from {schema}.ready_entries r
                        where r.moved_job_id = n.job_id
                       offset 0) as r
)
select f.ready_slot, f.lane_id, u.lane_seq
  from (select ready_slot, lane_id, min(lane_seq) as lo, max(lane_seq) as hi, array_agg(lane_seq) as positions,
               range_agg(int8range(lane_seq, lane_seq, '[]')) as ranges
          from found
         group by ready_slot, lane_id) as f
 cross join lateral (
   select coalesce(range_agg(e.range), '{}') as positions
     from (select unnest(e.ranges) as range
             from {schema}.ready_claim_attempt_batches e
            where e.ready_slot = f.ready_slot and e.lane_id = f.lane_id and e.last_seq >= f.lo and e.first_seq <= f.hi
              and e.ranges && f.ranges
           offset 0) as e) as spent
 cross join lateral (select u.lane_seq
                       from unnest(f.positions) as u (lane_seq)
                      where not spent.positions @> u.lane_seq
                     offset 0) as u
 order by f.lane_id, u.lane_seq
