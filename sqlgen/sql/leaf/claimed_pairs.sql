-- Each lane that has evidence in one of the `summarized_slots`, with one index probe per pair.
pairs as materialized (
  with recursive found as (
    select s.slot, s.generation, -1::bigint as lane_id from summarized_slots s
     union all
    select f.slot, f.generation, n.lane_id
      from found f
     cross join lateral (select e.lane_id
                           from {schema}.ready_claim_attempt_batches e
                          where e.ready_slot = f.slot and e.lane_id > f.lane_id
                          order by e.lane_id
                          limit 1) as n
  )
  select * from found where lane_id >= 0
)
