-- v060: counts the pruned jobs that were restored from their kept bodies, because rollups never decrease.
-- Additive: a trigger writes the table, so the restores of older programs are counted too.

-- A lane's counts are the sums of its rows. It has several only if restores have overlapped.
create table if not exists {schema}.queue_restored_counts (
  lane_id   bigint not null,
  -- The position of the job that this row counted last.
  last_seq  bigint not null,
  failed    bigint not null,
  cancelled bigint not null,
  primary key (lane_id, last_seq)
);
-- Some databases enable it for each new table, and readers would then see no rows.
alter table {schema}.queue_restored_counts disable row level security;

-- The table gets the owner and the readers of the rollups, so existing roles need no new grants.
do {quote}
declare
  rollups  constant regclass := pg_catalog.format('%I.queue_terminal_rollups', {schema_name});
  restored constant regclass := pg_catalog.format('%I.queue_restored_counts', {schema_name});
  reader   text;
begin
  execute pg_catalog.format('alter table %s owner to %s', restored,
                            (select c.relowner::pg_catalog.regrole from pg_catalog.pg_class c where c.oid = rollups));
  for reader in
    select case when a.grantee = 0 then 'public' else a.grantee::pg_catalog.regrole::text end
      from pg_catalog.pg_class c
     cross join pg_catalog.aclexplode(c.relacl) a
     where c.oid = rollups and a.privilege_type = 'SELECT'
  loop
    execute pg_catalog.format('grant select on %s to %s', restored, reader);
  end loop;
end
{quote};
