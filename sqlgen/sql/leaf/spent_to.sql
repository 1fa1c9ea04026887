-- The position up to which the lane l.lane_id is permanently spent, by the newest evidence of each slot: see leaf/unclaimed.sql.
(select coalesce(max(e.spent_to), 0)
   from {schema}.queue_ring_slots s
  cross join lateral (select e.spent_to
                        from {schema}.ready_claim_attempt_batches e
                       where e.ready_slot = s.slot and e.lane_id = l.lane_id
                       order by e.last_seq desc
                       limit 8) as e
  where s.slot >= 0 and s.slot < 1000000)
