-- Whether the slot {slot}'s row at position $position is covered by evidence of any slot, but not by its
-- own slot's: then no claim reads it, and the slot would stay in use for ever.
--
-- @param $position bigint
-- @return passed_over boolean
select exists (
  select
    from (select r.lane_id, 0::bigint as low
            from {schema}.queue_lanes q
            join {schema}.ready_entries_{slot} r on r.lane_id = q.lane_id and r.lane_seq = $position::bigint) as l
   where {spent_above} @> $position::bigint
     and not exists (select from {schema}.ready_claim_attempt_batches_{slot} e
                      where e.lane_id = l.lane_id and (e.spent_to >= $position::bigint or e.ranges @> $position::bigint))) as passed_over
