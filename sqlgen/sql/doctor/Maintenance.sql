-- Looks for a lease of leadership that has ended and that nobody has taken since, or for workers that have never had a leader.
-- `workers` counts those that have sent a heartbeat since the lease ended.
with alive as materialized (
  select w.started_at
    from {schema}.workers w
   where w.beat_at > clock_timestamp() - interval '30 s'
     and w.beat_at > all (select l.expires_at from {schema}.leadership l)
)
select (extract(epoch from e.ended_at) * 1000000)::bigint as ended_us, (select count(*) from alive) as workers
  from coalesce((select l.expires_at from {schema}.leadership l), (select min(a.started_at) from alive a)) as e (ended_at)
 where e.ended_at < clock_timestamp() - interval '15 s'
