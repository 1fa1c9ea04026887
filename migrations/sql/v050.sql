-- v050: promises, which hold results, signals, steps, dependencies and batches. Additive: older programs ignore these tables,
-- and activation excludes older workers once a job uses them.

-- Write-once outcomes. The row with the empty name registers a job or a batch, and holds its outcome; the other rows of a
-- job are its signals, steps and waits. A batch takes its id from the sequence of jobs.
create table {schema}.promises (
  job_id     bigint not null,
  -- Registrations only: the attempt that settled it, and when the sweep next reviews it.
  run_lease  bigint,
  check_at   timestamptz,
  deadline   timestamptz,
  settled_at timestamptz,
  -- The random part of a handle or a token. NULL if the promise has neither.
  secret     uuid,
  name       text collate "C" not null,
  -- job, batch, signal, step, wait or sleep.
  kind       text collate "C" not null,
  -- completed, failed, cancelled or timed_out; NULL until it is settled.
  outcome    text collate "C",
  value      jsonb,
  primary key (job_id, name)
-- A settled row is larger. With room for it in the same page, settling writes no index entry.
) with (fillfactor = 40);
create index promises_to_check on {schema}.promises (check_at) where check_at is not null;

-- job_id needs the outcome of on_job, which is retained meanwhile. If the row `gates`, job_id cannot start without it.
create table {schema}.needs (
  job_id bigint not null,
  on_job bigint not null,
  gates  boolean not null,
  primary key (job_id, on_job)
);
create index needs_by_target on {schema}.needs (on_job);

-- The promise that a suspended job or a batch is waiting for now. run_lease names the deferred row; a batch has none.
create table {schema}.watches (
  job_id    bigint primary key,
  run_lease bigint,
  on_job    bigint not null,
  on_name   text collate "C" not null
);
create index watches_by_target on {schema}.watches (on_job, on_name);

-- Jobs whose promises were settled or gained a watch. Serving a row deletes it.
create table {schema}.wake_ups (
  job_ids bigint[] not null
);
alter table {schema}.wake_ups replica identity full;

-- The job to enqueue when job_id fails. Enqueuing it deletes the row.
create table {schema}.failure_hooks (
  job_id       bigint primary key,
  lane_id      bigint not null,
  max_attempts smallint not null,
  on_cancel    boolean not null,
  kind         text not null,
  args         jsonb not null,
  payload      jsonb
);

-- Existing readers and workers need no new grants. If another role migrates, such as a superuser, the tables go to the
-- installation's owner.
do {quote}
declare
  claims constant regclass := pg_catalog.format('%I.lease_claim_batches', {schema_name});
  name   text;
  entry  record;
begin
  foreach name in array array['promises', 'needs', 'watches', 'wake_ups', 'failure_hooks'] loop
    name := pg_catalog.format('%I.%I', {schema_name}, name);
    -- Some databases enable it for each new table.
    execute pg_catalog.format('alter table %s disable row level security', name);
    for entry in
      select o.relowner::pg_catalog.regrole::text as owner
        from pg_catalog.pg_class o
        join pg_catalog.pg_class c on c.oid = name::pg_catalog.regclass and c.relowner <> o.relowner
       where o.oid = claims and pg_catalog.pg_has_role(c.relowner, 'usage')
    loop
      execute pg_catalog.format('alter table %s owner to %s', name, entry.owner);
    end loop;
    for entry in
      select case when a.grantee = 0 then 'public' else a.grantee::pg_catalog.regrole::text end as grantee,
             case a.privilege_type when 'INSERT' then 'insert, update, delete' else 'select' end as may
        from pg_catalog.pg_class c
       cross join pg_catalog.aclexplode(c.relacl) a
       where c.oid = claims and a.privilege_type in ('SELECT', 'INSERT')
    loop
      execute pg_catalog.format('grant %s on %s to %s', entry.may, name, entry.grantee);
    end loop;
  end loop;
end
{quote};
