-- Whether the slot {slot}'s row at position $1 (bigint) is covered by evidence of any slot, but not by its
-- own slot's: then no claim reads it, and the slot would stay in use for ever.
--
-- Columns: passed_over bool.
select exists (
  select
    from (select r.lane_id, 0::bigint as low
            from {schema}.queue_lanes q
            join {schema}.ready_entries_{slot} r on r.lane_id = q.lane_id and r.lane_seq = $1::bigint) as l
   where {spent_above} @> $1::bigint
     and not exists (select from {schema}.ready_claim_attempt_batches_{slot} e
                      where e.lane_id = l.lane_id and (e.spent_to >= $1::bigint or e.ranges @> $1::bigint))) as passed_over
