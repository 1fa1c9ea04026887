-- v049: activation, which excludes older workers once a feature that they would mishandle is used. Additive: until then,
-- older programs keep working.

-- Any row activates the installation. It has no key, so concurrent first uses don't wait for each other.
create table {schema}.activations (
  protocol     smallint not null,
  activated_at timestamptz not null default pg_catalog.clock_timestamp()
);
-- Some databases enable row security for each new table, which would hide the markers from readers.
alter table {schema}.activations disable row level security, replica identity full;

-- The default of the `protocol` columns. functions.sql explains it, and replaces it if the schema is renamed.
create or replace function {schema}.older_protocol() returns smallint
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
begin
  if exists (select from {schema}.activations) then
    raise exception 'this installation uses features of a newer release: upgrade this program, or run `awa deactivate`'
      using errcode = '55000';
  end if;
  return null;
end
{quote};
grant execute on function {schema}.older_protocol() to public;

-- New programs write these columns, and older programs get the default. Adding a column with a volatile default would
-- rewrite the table. Setting it on the parent also sets it on every partition.
-- An older leader's takeover leaves leadership.protocol unchanged, so it applies only while version_holder = holder.
alter table {schema}.leadership add column if not exists protocol smallint;
alter table {schema}.leadership alter column protocol set default {schema}.older_protocol();
alter table {schema}.lease_claim_batches add column if not exists protocol smallint;
alter table {schema}.lease_claim_batches alter column protocol set default {schema}.older_protocol();
alter table {schema}.workers add column if not exists protocol smallint;
alter table {schema}.workers alter column protocol set default {schema}.older_protocol();

-- Existing readers need no new grants. If another role migrates, such as a superuser, the table goes to the
-- installation's owner.
do {quote}
declare
  entry record;
begin
  for entry in
    select o.relowner::pg_catalog.regrole::text as owner
      from pg_catalog.pg_class o
      join pg_catalog.pg_class c on c.relnamespace = o.relnamespace and c.relowner <> o.relowner
     where o.relnamespace = pg_catalog.to_regnamespace(pg_catalog.quote_ident({schema_name}))
       and o.relname = 'lease_claim_batches' and c.relname = 'activations'
       and pg_catalog.pg_has_role(c.relowner, 'usage')
  loop
    execute pg_catalog.format('alter table %I.activations owner to %s', {schema_name}, entry.owner);
  end loop;
  for entry in
    select case when a.grantee = 0 then 'public' else a.grantee::pg_catalog.regrole::text end as grantee
      from pg_catalog.pg_class c
     cross join pg_catalog.aclexplode(c.relacl) a
     where c.relnamespace = pg_catalog.to_regnamespace(pg_catalog.quote_ident({schema_name}))
       and c.relname = 'lease_claim_batches' and a.privilege_type = 'SELECT'
  loop
    execute pg_catalog.format('grant select on %I.activations to %s', {schema_name}, entry.grantee);
  end loop;
end
{quote};

-- Existing workers can extend attempts without new grants: roles that may delete a lease may now write one.
do {quote}
declare
  entry record;
begin
  for entry in
    select c.oid::pg_catalog.regclass as name,
           case when c.relname = 'attempt_state' then 'insert, update' else 'insert' end as privileges,
           case when a.grantee = 0 then 'public' else a.grantee::pg_catalog.regrole::text end as grantee
      from pg_catalog.pg_class c
     cross join pg_catalog.aclexplode(c.relacl) a
     where c.relnamespace = pg_catalog.to_regnamespace(pg_catalog.quote_ident({schema_name}))
       and c.relname in ('leases', 'attempt_state') and a.privilege_type = 'DELETE' and a.grantee <> c.relowner
  loop
    execute pg_catalog.format('grant %s on %s to %s', entry.privileges, entry.name, entry.grantee);
  end loop;
end
{quote};

-- A prune carries open receipts to lease_claims. `issued_slot` is the claim slot that a receipt's worker knows it by.
alter table {schema}.lease_claims add column if not exists worker_id bigint, add column if not exists issued_slot int;

-- Existing maintainers can carry receipts without new grants.
do {quote}
declare
  grantee text;
begin
  for grantee in
    select case when a.grantee = 0 then 'public' else a.grantee::pg_catalog.regrole::text end
      from pg_catalog.pg_class c
     cross join pg_catalog.aclexplode(c.relacl) a
     where c.relnamespace = pg_catalog.to_regnamespace(pg_catalog.quote_ident({schema_name}))
       and c.relname = 'claim_ring_state' and a.privilege_type = 'UPDATE' and a.grantee <> c.relowner
  loop
    execute pg_catalog.format('grant insert on %I.lease_claims to %s', {schema_name}, grantee);
  end loop;
end
{quote};
