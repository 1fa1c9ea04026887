-- Takes or renews the lease of leadership for {lease_ms} milliseconds, if nobody else has it; 0
-- gives it back. If another has it, nothing is written.
--
-- The transaction is one message, so that nothing stays locked while a message is on its way. A lease that
-- ends later than any lease can was written before the server's clock was set back, and counts as expired.
-- Losing a lease in a crash does no harm: so the commit doesn't wait for the disk or for a standby.
--
-- `version` is the newest schema version that changed what leaders must respect: v045 added the stored retention.
--
-- Columns: whether {holder} has it now; milliseconds for which the one that was there before lasts.
begin isolation level read committed; set local synchronous_commit = off; set local lock_timeout = '1s'; set local search_path = '';
with present as (
  select l.holder, l.expires_at
    from {schema}.leadership l
   where l.expires_at between clock_timestamp() and clock_timestamp() + interval '1 min'
),
granted as (
  insert into {schema}.leadership as l (holder, expires_at, version, version_holder)
  select {holder}, clock_timestamp() + interval '{lease_ms} ms', 45, {holder}
   where not exists (select from present where holder <> {holder})
      on conflict (singleton) do update
     set holder = excluded.holder, expires_at = excluded.expires_at,
         version = excluded.version, version_holder = excluded.version_holder
   where l.holder = excluded.holder
      or l.expires_at not between clock_timestamp() and clock_timestamp() + interval '1 min'
  returning true
)
select exists (select from granted), (select ceil(extract(epoch from expires_at - clock_timestamp()) * 1000) from present);
commit
