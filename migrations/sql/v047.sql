-- v047: a marker by which workers behind a pooler recognise the server's history, and the throttle of notifications from SQL.
-- Additive: older programs ignore both.

-- Unlogged, so that a crash or a promotion empties it; history_id() then adds a row with a new value. It has no key, because
-- a worker may add a row while a dump is being restored.
create unlogged table {schema}.history_marker (
  value uuid not null default pg_catalog.gen_random_uuid()
);
-- Some databases enable it for each new table, and pg_dump would then fail for readers.
alter table {schema}.history_marker disable row level security;

-- See announce_job().
create sequence {schema}.notify_seq as bigint;

-- Existing readers can still dump the schema without new grants. If another role migrates, such as a superuser, the
-- relations go to the installation's owner.
do {quote}
declare
  entry record;
begin
  for entry in
    select c.oid::pg_catalog.regclass as name, o.relowner::pg_catalog.regrole::text as owner
      from pg_catalog.pg_class o
      join pg_catalog.pg_class c on c.relnamespace = o.relnamespace and c.relowner <> o.relowner
     where o.relnamespace = pg_catalog.to_regnamespace(pg_catalog.quote_ident({schema_name}))
       and o.relname = 'lease_claim_batches' and c.relname in ('history_marker', 'notify_seq')
       and pg_catalog.pg_has_role(c.relowner, 'usage')
  loop
    execute pg_catalog.format('alter table %s owner to %s', entry.name, entry.owner);
  end loop;
  for entry in
    select case when a.grantee = 0 then 'public' else a.grantee::pg_catalog.regrole::text end as grantee
      from pg_catalog.pg_class c
     cross join pg_catalog.aclexplode(c.relacl) a
     where c.relnamespace = pg_catalog.to_regnamespace(pg_catalog.quote_ident({schema_name}))
       and c.relname = 'lease_claim_batches' and a.privilege_type = 'SELECT'
  loop
    execute pg_catalog.format('grant select on %1$I.history_marker, %1$I.notify_seq to %2$s', {schema_name}, entry.grantee);
  end loop;
end
{quote};
