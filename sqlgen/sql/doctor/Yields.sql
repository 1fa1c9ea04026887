-- Looks for what pruning yields to. {readers}: FindReaders.sql. A delay counts while attempts keep observing it; a
-- standby's only once it has outlasted the usual wait for feedback.
with readers as materialized ({readers})
select 'hold' as cause, r.hold::text as subject, null::bigint as since_us
  from readers r
 where r.hold is not null
 union all
select 'dump', r.dump::text, (extract(epoch from y.dump_since) * 1000000)::bigint
  from readers r, {schema}.prune_yields y
 where r.hold is null and r.dump is not null and y.dump_seen_at > clock_timestamp() - interval '2 min'
 union all
select 'standby', r.standby, (extract(epoch from y.standby_since) * 1000000)::bigint
  from readers r, {schema}.prune_yields y
 where r.hold is null and r.standby_xmin < y.mark_xmin and y.standby_seen_at > clock_timestamp() - interval '2 min'
   and y.standby_since < clock_timestamp() - interval '1 min'
