-- Reads the clock, the snapshot's xmin, the size of all rings, and the stored state of yielding.
--
-- @return now timestamptz, xmin bytea, bytes bigint
-- @return dump_since timestamptz, dump_seen_at timestamptz, dump_bytes bigint: of prune_yields, or NULL, as are the others.
-- @return standby_since timestamptz, standby_seen_at timestamptz, standby_bytes bigint, mark_xmin bigint, marked_at timestamptz
select statement_timestamp() as now, xid8send(pg_snapshot_xmin(pg_current_snapshot())) as xmin, size.bytes,
       y.dump_since, y.dump_seen_at, y.dump_bytes, y.standby_since, y.standby_seen_at, y.standby_bytes,
       y.mark_xmin, y.marked_at
  from (select coalesce(sum(pg_total_relation_size(c.oid)), 0)::bigint as bytes
          from pg_class c
         where c.relnamespace = to_regnamespace(quote_ident({schema_name})) and c.relkind = 'r' and c.relispartition) as size
  left join {schema}.prune_yields y on true
