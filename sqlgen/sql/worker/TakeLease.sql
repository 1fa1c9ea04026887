-- Takes or renews the lease of leadership, or writes nothing if another process holds it. A lease that ends
-- later than any lease can was written before the server's clock was set back, and counts as expired.
--
-- Only the doctor of v063 reads `version` and `version_holder`. Without them, it would warn of an outdated leader.
--
-- @param $holder bigint
-- @param $lease_us bigint: microseconds; 0 gives the lease up.
-- @return granted boolean
-- @return left_ms bigint: how long the previous lease lasts, NULL if there was none.
with present as (
  select l.holder, l.expires_at
    from {schema}.leadership l
   where l.expires_at between clock_timestamp() and clock_timestamp() + interval '1 min'
),
granted as (
  insert into {schema}.leadership as l (holder, expires_at, version, version_holder)
  select $holder::bigint, clock_timestamp() + $lease_us::bigint * interval '1 microsecond', 60, $holder::bigint
   where not exists (select from present where holder <> $holder::bigint)
      on conflict (singleton) do update
     set holder = excluded.holder, expires_at = excluded.expires_at,
         version = excluded.version, version_holder = excluded.version_holder
   where l.holder = excluded.holder
      or l.expires_at not between clock_timestamp() and clock_timestamp() + interval '1 min'
  returning true
)
select exists (select from granted) as granted,
       (select ceil(extract(epoch from expires_at - clock_timestamp()) * 1000)::bigint from present) as left_ms
