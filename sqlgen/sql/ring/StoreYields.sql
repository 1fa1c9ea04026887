-- Replaces the stored state of yielding. An empty state has no row.
--
-- $1, $2 timestamptz, $3 bigint: the delay for dumps. $4, $5 timestamptz, $6 bigint: the delay for standbys.
-- $7 bigint, $8 timestamptz: the mark. Each may be NULL.
-- Columns: exact boolean, true.
with stored as (
  insert into {schema}.prune_yields
         (dump_since, dump_seen_at, dump_bytes, standby_since, standby_seen_at, standby_bytes, mark_xmin, marked_at)
  select $1::timestamptz, $2::timestamptz, $3::bigint, $4::timestamptz, $5::timestamptz, $6::bigint, $7::bigint, $8::timestamptz
   where num_nonnulls($1::timestamptz, $4::timestamptz, $8::timestamptz) > 0
  on conflict (singleton) do update
     set (dump_since, dump_seen_at, dump_bytes, standby_since, standby_seen_at, standby_bytes, mark_xmin, marked_at)
       = (excluded.dump_since, excluded.dump_seen_at, excluded.dump_bytes, excluded.standby_since,
          excluded.standby_seen_at, excluded.standby_bytes, excluded.mark_xmin, excluded.marked_at)
), removed as (
  delete from {schema}.prune_yields where num_nonnulls($1::timestamptz, $4::timestamptz, $8::timestamptz) = 0
)
select true as exact
