-- Like leaf/unclaimed.sql, for any number of `lanes (lane_id)`: it visits only the pairs of slot and lane that have
-- ready rows. Each of its `stretches` has the spent `positions`, which spares a join that the planner could make quadratic.
{lane_set},
-- One index probe per pair. It comes first because it locks the ready children, which prune locks first.
occupied as materialized (
  with recursive pairs as (
    select s.slot, (select lower(ids) from lane_set) - 1 as lane_id
      from {schema}.queue_ring_slots s
     where s.slot >= 0 and s.slot < 1000000
    union all
    select p.slot, n.lane_id
      from pairs p
     cross join lateral (
       select r.lane_id
         from {schema}.ready_entries r
        where r.ready_slot = p.slot and r.lane_id > p.lane_id and r.lane_id < (select upper(ids) from lane_set)
        order by r.lane_id
        limit 1) as n
  )
  select p.slot, p.lane_id from pairs p where p.{in_lanes}
),
floors as materialized (
  select o.slot, o.lane_id, coalesce(max(e.spent_to) over (partition by o.lane_id), 0) as position
    from occupied o
   cross join lateral (
     select max(e.spent_to) as spent_to
       from (select e.spent_to
               from {schema}.ready_claim_attempt_batches e
              where e.ready_slot = o.slot and e.lane_id = o.lane_id
              order by e.last_seq desc
              limit 8) as e) as e
),
spent as materialized (
  select f.slot as ready_slot, f.lane_id,
         coalesce(e.positions, '{}') + int8multirange(int8range(1, f.position + 1)) as positions
    from floors f
   cross join lateral (
     select range_agg(e.range) as positions
       from (select unnest(e.ranges) as range
               from {schema}.ready_claim_attempt_batches e
              where e.ready_slot = f.slot and e.lane_id = f.lane_id and e.last_seq > f.position
             offset 0) as e) as e
),
stretches as (
  select s.ready_slot, s.lane_id, s.positions, lower(g) as lo, upper(g) as hi
    from spent s
   cross join lateral {gaps} as g
)
