-- v054: workers' schema versions, a stored switch for notifications from SQL, and an index of signals. Additive: older
-- programs ignore all three.

-- NULL for older workers.
alter table {schema}.workers add column if not exists schema_version int;

-- Without a row, notifications are enabled.
create table if not exists {schema}.notification_settings (
  singleton boolean primary key default true check (singleton),
  enabled   boolean not null
);
-- Some databases enable it for each new table, and pg_dump would then fail for readers.
alter table {schema}.notification_settings disable row level security;

-- Nothing allocates from this sequence, but older functions stored values that monitors take for exhaustion.
alter sequence {schema}.notify_seq cycle restart;

-- Existing readers need no new grants. If another role migrates, such as a superuser, the table goes to the installation's owner.
do {quote}
declare
  claims   constant regclass := pg_catalog.format('%I.lease_claim_batches', {schema_name});
  settings constant regclass := pg_catalog.format('%I.notification_settings', {schema_name});
  reader   text;
begin
  execute pg_catalog.format('alter table %s owner to %s', settings,
                            (select c.relowner::pg_catalog.regrole from pg_catalog.pg_class c where c.oid = claims));
  for reader in
    select case when a.grantee = 0 then 'public' else a.grantee::pg_catalog.regrole::text end
      from pg_catalog.pg_class c
     cross join pg_catalog.aclexplode(c.relacl) a
     where c.oid = claims and a.privilege_type = 'SELECT'
  loop
    execute pg_catalog.format('grant select on %s to %s', settings, reader);
  end loop;

  -- An operator may have built the index concurrently, and that can fail.
  if exists (select from pg_catalog.pg_index i
              where i.indexrelid = pg_catalog.to_regclass(pg_catalog.format('%I.signals_by_secret', {schema_name})) and not i.indisvalid) then
    drop index {schema}.signals_by_secret;
  end if;
end
{quote};

-- See probe_promise().
create unique index if not exists signals_by_secret on {schema}.promises (secret) where kind = 'signal';
