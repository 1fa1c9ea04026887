-- v058: a table for the retention of completed jobs, because the doctors of v053 and v057 fail on its row in `retentions`.
-- Additive: that row stays where it exists, since a leader of v057 reads nothing else. The longer of the two values applies.
-- Also two columns of `promises`, which older programs ignore.

alter table {schema}.promises
  -- The body of a job that failed or was cancelled while another needed it. Older programs would take `body` to mean that its
  -- parents stopped it.
  add column if not exists kept_body jsonb,
  -- When a signal's value was sent, if that was before the signal took its address.
  add column if not exists sent_at timestamptz;

create table if not exists {schema}.completed_retention (
  singleton    boolean primary key default true check (singleton),
  retention_us bigint not null check (retention_us >= 0)
);
-- Some databases enable it for each new table, and a leader that saw no row would prune too early.
alter table {schema}.completed_retention disable row level security;

-- The table gets the owner and the privileges of `retentions`, so existing roles need no new grants.
do {quote}
declare
  retentions constant regclass := pg_catalog.format('%I.retentions', {schema_name});
  completed  constant regclass := pg_catalog.format('%I.completed_retention', {schema_name});
  entry      record;
begin
  execute pg_catalog.format('alter table %s owner to %s', completed,
                            (select c.relowner::pg_catalog.regrole from pg_catalog.pg_class c where c.oid = retentions));
  for entry in
    select case when a.grantee = 0 then 'public' else a.grantee::pg_catalog.regrole::text end as grantee, a.privilege_type
      from pg_catalog.pg_class c
     cross join pg_catalog.aclexplode(c.relacl) a
     where c.oid = retentions and a.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE')
  loop
    execute pg_catalog.format('grant %s on %s to %s', entry.privilege_type, completed, entry.grantee);
  end loop;
end
{quote};
