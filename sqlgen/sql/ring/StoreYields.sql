-- Replaces the stored state of yielding. An empty state has no row.
--
-- @param $dump_since timestamptz, $dump_seen_at timestamptz, $dump_bytes bigint: the delay for dumps, or NULL.
-- @param $standby_since timestamptz, $standby_seen_at timestamptz, $standby_bytes bigint: the delay for standbys, or NULL.
-- @param $mark_xmin bigint, $marked_at timestamptz: the mark, or NULL.
-- @return exact boolean: true.
with stored as (
  insert into {schema}.prune_yields
         (dump_since, dump_seen_at, dump_bytes, standby_since, standby_seen_at, standby_bytes, mark_xmin, marked_at)
  select $dump_since::timestamptz, $dump_seen_at::timestamptz, $dump_bytes::bigint, $standby_since::timestamptz, $standby_seen_at::timestamptz, $standby_bytes::bigint, $mark_xmin::bigint, $marked_at::timestamptz
   where num_nonnulls($dump_since::timestamptz, $standby_since::timestamptz, $marked_at::timestamptz) > 0
  on conflict (singleton) do update
     set (dump_since, dump_seen_at, dump_bytes, standby_since, standby_seen_at, standby_bytes, mark_xmin, marked_at)
       = (excluded.dump_since, excluded.dump_seen_at, excluded.dump_bytes, excluded.standby_since,
          excluded.standby_seen_at, excluded.standby_bytes, excluded.mark_xmin, excluded.marked_at)
), removed as (
  delete from {schema}.prune_yields where num_nonnulls($dump_since::timestamptz, $standby_since::timestamptz, $marked_at::timestamptz) = 0
)
select true as exact
