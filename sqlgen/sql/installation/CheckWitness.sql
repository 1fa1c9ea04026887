-- Whether all transactions with ids below $witness have ended. An id that was never issued here is another server's.
--
-- @param $witness bigint
-- @return settled boolean
select pg_snapshot_xmin(s.seen)::text::bigint >= $witness::bigint or pg_snapshot_xmax(s.seen)::text::bigint < $witness::bigint as settled
  from (select pg_current_snapshot() as seen) as s
