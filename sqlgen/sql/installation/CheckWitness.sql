-- Whether all transactions with ids below $1 (bigint) have ended. An id that was never issued here is another server's.
--
-- Columns: settled bool.
select pg_snapshot_xmin(s.seen)::text::bigint >= $1::bigint or pg_snapshot_xmax(s.seen)::text::bigint < $1::bigint as settled
  from (select pg_current_snapshot() as seen) as s
