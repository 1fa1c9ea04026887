-- The time, read once, after earlier steps have waited for their locks, and the
-- microseconds from it to the last instant that can be stored (core: Instant::LAST).
clock as materialized (
  select r.instant, 9222424646399999999 - (extract(epoch from r.instant) * 1000000)::bigint as room_us
    from (select clock_timestamp() as instant) as r
)
