-- v046: truncations yield to backups. Additive: older programs keep working, and neither yield nor count their truncations.

-- Since when truncations have yielded to pg_dump and to standbys, the size of the rings at that time, and the xmin that
-- standbys must reach. No row: nothing is delayed, and no standby sends feedback.
create table {schema}.prune_yields (
  singleton       boolean primary key default true check (singleton),
  dump_since      timestamptz,
  dump_seen_at    timestamptz,
  dump_bytes      bigint,
  standby_since   timestamptz,
  standby_seen_at timestamptz,
  standby_bytes   bigint,
  mark_xmin       bigint,
  marked_at       timestamptz,
  check (pg_catalog.num_nulls(dump_since, dump_seen_at, dump_bytes) in (0, 3)
     and pg_catalog.num_nulls(standby_since, standby_seen_at, standby_bytes) in (0, 3)
     and pg_catalog.num_nulls(mark_xmin, marked_at) in (0, 2))
);

-- The number of truncations, twice. pg_dump reads the row in its snapshot and the sequence later, so a larger sequence in a
-- restored copy shows that a truncation damaged the dump. No row: 0.
create table {schema}.truncations (
  singleton boolean primary key default true check (singleton),
  count     bigint not null
);
create sequence {schema}.truncations_seq as bigint;

-- Some databases enable it for each new table.
alter table {schema}.prune_yields disable row level security;
alter table {schema}.truncations disable row level security;

-- Existing roles need no new grants: readers can read these relations, and maintainers can change them. If another role
-- migrates, such as a superuser, they go to the installation's owner.
do {quote}
declare
  entry record;
begin
  for entry in
    select c.oid::pg_catalog.regclass as name, o.relowner::pg_catalog.regrole::text as owner
      from pg_catalog.pg_class o
      join pg_catalog.pg_class c on c.relnamespace = o.relnamespace and c.relowner <> o.relowner
     where o.relnamespace = pg_catalog.to_regnamespace(pg_catalog.quote_ident({schema_name}))
       and o.relname = 'lease_claim_batches' and c.relname in ('prune_yields', 'truncations', 'truncations_seq')
       and pg_catalog.pg_has_role(c.relowner, 'usage')
  loop
    execute pg_catalog.format('alter table %s owner to %s', entry.name, entry.owner);
  end loop;
  for entry in
    select case when a.grantee = 0 then 'public' else a.grantee::pg_catalog.regrole::text end as grantee,
           g.privileges, g.name
      from pg_catalog.pg_class c
     cross join pg_catalog.aclexplode(c.relacl) a
      join (values ('SELECT', 'select', 'prune_yields'), ('SELECT', 'select', 'truncations'),
                   ('SELECT', 'select', 'truncations_seq'), ('TRUNCATE', 'insert, update, delete', 'prune_yields'),
                   ('TRUNCATE', 'insert, update', 'truncations'), ('TRUNCATE', 'update', 'truncations_seq'))
           as g (held, privileges, name) on g.held = a.privilege_type
     where c.relnamespace = pg_catalog.to_regnamespace(pg_catalog.quote_ident({schema_name}))
       and c.relname = 'lease_claim_batches'
  loop
    execute pg_catalog.format('grant %s on %I.%I to %s', entry.privileges, {schema_name}, entry.name, entry.grantee);
  end loop;
end
{quote};
