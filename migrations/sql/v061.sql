-- v061: records the roots of unfinished downstream retries. A retried job no longer matches its selection, so a repeated retry
-- could not find that job's dependants otherwise. Additive: older programs ignore the table.

-- One row for each page of roots. It is empty unless a retry is running or was interrupted, so it needs no index.
create table if not exists {schema}.open_retries (
  -- A digest of the selection.
  selection bigint not null,
  opened_at timestamptz not null,
  job_ids   bigint[] not null
);
alter table {schema}.open_retries replica identity full;
-- Some databases enable it for each new table.
alter table {schema}.open_retries disable row level security;

-- Existing roles need no new grants: a role that can read the history can read the table, and a role that can retry can write it.
do {quote}
declare
  history constant regclass := pg_catalog.format('%I.done_entries', {schema_name});
  retries constant regclass := pg_catalog.format('%I.open_retries', {schema_name});
  entry   record;
begin
  execute pg_catalog.format('alter table %s owner to %s', retries,
                            (select c.relowner::pg_catalog.regrole from pg_catalog.pg_class c where c.oid = history));
  for entry in
    select case when a.grantee = 0 then 'public' else a.grantee::pg_catalog.regrole::text end as grantee,
           case a.privilege_type when 'DELETE' then 'insert, delete' else 'select' end as privileges
      from pg_catalog.pg_class c
     cross join pg_catalog.aclexplode(c.relacl) a
     where c.oid = history and a.privilege_type in ('SELECT', 'DELETE')
  loop
    execute pg_catalog.format('grant %s on %s to %s', entry.privileges, retries, entry.grantee);
  end loop;
end
{quote};
