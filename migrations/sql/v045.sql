-- v045: stored retention, and replica identities for change data capture. Additive: older programs keep working, and
-- apply only their own retention.

-- The minimum retention that every pruning process respects. Without a row, each process applies its own.
create table {schema}.retentions (
  jobs         text collate "C" primary key check (jobs in ('failed', 'dead_letter')),
  retention_us bigint not null check (retention_us >= 0)
);
-- Some databases enable it for each new table, and a prune that saw no row would delete too much.
alter table {schema}.retentions disable row level security;

-- The schema version whose rules the leader follows. An older program leaves both columns unchanged when it takes
-- over, so the version applies only while version_holder = holder. Leaders lock this table first, as this migration does.
alter table {schema}.leadership add column if not exists version int, add column if not exists version_holder bigint;

-- PostgreSQL rejects updates and deletes on a published table without a replica identity. These statements change only
-- the catalog.
do {quote}
declare
  entry record;
begin
  for entry in
    select t.relid as name,
           (select i.indexrelid::pg_catalog.regclass
              from pg_catalog.pg_index i
             where i.indrelid = t.relid and i.indisunique and i.indisvalid and i.indpred is null and i.indexprs is null
             order by i.indexrelid
             limit 1) as key
      from pg_catalog.unnest(array['ready_entries', 'receipt_completion_batches']) with ordinality as r (name, place)
     cross join lateral pg_catalog.pg_partition_tree(
       pg_catalog.to_regclass(pg_catalog.format('%I.%I', {schema_name}, r.name))) as t
     order by r.place, t.level, t.relid::oid
  loop
    if entry.key is null then
      execute pg_catalog.format('alter table %s replica identity full', entry.name);
    else
      execute pg_catalog.format('alter table %s replica identity using index %I', entry.name,
                                (select c.relname from pg_catalog.pg_class c where c.oid = entry.key));
    end if;
  end loop;
end
{quote};

-- Existing roles need no new grants: readers can read the retention, and workers can change it. If another role migrates,
-- such as a superuser, the table goes to the installation's owner.
do {quote}
declare
  entry record;
begin
  for entry in
    select o.relowner::pg_catalog.regrole::text as owner
      from pg_catalog.pg_class o
      join pg_catalog.pg_class c on c.relnamespace = o.relnamespace and c.relowner <> o.relowner
     where o.relnamespace = pg_catalog.to_regnamespace(pg_catalog.quote_ident({schema_name}))
       and o.relname = 'lease_claim_batches' and c.relname = 'retentions'
       and pg_catalog.pg_has_role(c.relowner, 'usage')
  loop
    execute pg_catalog.format('alter table %I.retentions owner to %s', {schema_name}, entry.owner);
  end loop;
  for entry in
    select case when a.grantee = 0 then 'public' else a.grantee::pg_catalog.regrole::text end as grantee,
           case a.privilege_type when 'INSERT' then 'insert, update, delete' else 'select' end as privileges
      from pg_catalog.pg_class c
     cross join pg_catalog.aclexplode(c.relacl) a
     where c.relnamespace = pg_catalog.to_regnamespace(pg_catalog.quote_ident({schema_name}))
       and c.relname = 'lease_claim_batches' and a.privilege_type in ('SELECT', 'INSERT')
  loop
    execute pg_catalog.format('grant %s on %I.retentions to %s', entry.privileges, {schema_name}, entry.grantee);
  end loop;
end
{quote};
