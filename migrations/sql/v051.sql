-- v051: schedules that skip overlapping runs or await validation, removed queues and heartbeat timeouts. Additive: older
-- programs ignore these objects, and activation excludes older workers once a schedule skips or a timeout is raised.

alter table {schema}.schedules
  add column if not exists skip_overlap boolean not null default false,
  -- Programs that know skip_overlap copy last_job_id here. Older ones don't, so they cannot enqueue a skipping schedule's job.
  add column if not exists awaited_job_id bigint
    constraint skip_overlap_needs_a_newer_release check (not skip_overlap or last_job_id is not distinct from awaited_job_id),
  add column if not exists skipped bigint not null default 0,
  add column if not exists last_skipped_at timestamptz,
  -- Why a worker rejected the expression or the zone. Until one accepts them, next_at is the end of the year 9999, so older
  -- workers never find the schedule due. With any other next_at, this column is stale.
  add column if not exists error text;

-- Whether the worker has the `cron` feature.
alter table {schema}.workers add column if not exists fires_schedules boolean not null default false;
-- How long it runs jobs after a confirmed heartbeat, if that is longer than the default. This activates the installation.
alter table {schema}.workers add column if not exists lease_us bigint;

-- Queues that are marked as removed, each with its number of finished and pruned jobs at that time. A column of queues or
-- queue_lanes would need a lock that producers hold while they wait for this transaction's earlier migrations.
create table if not exists {schema}.removed_queues (
  queue    text collate "C" primary key,
  finished bigint not null
);
-- Some databases enable it for each new table.
alter table {schema}.removed_queues disable row level security;
-- Every producer reads it, including roles that an older program grants later.
grant select on {schema}.removed_queues to public;

-- Roles that may declare queues may remove them. If another role migrates, such as a superuser, the table goes to the
-- installation's owner.
do {quote}
declare
  queues constant regclass := pg_catalog.format('%I.queues', {schema_name});
  marks  constant regclass := pg_catalog.format('%I.removed_queues', {schema_name});
  entry  record;
begin
  for entry in
    select o.relowner::pg_catalog.regrole::text as owner
      from pg_catalog.pg_class o
      join pg_catalog.pg_class c on c.oid = marks and c.relowner <> o.relowner
     where o.oid = queues and pg_catalog.pg_has_role(c.relowner, 'usage')
  loop
    execute pg_catalog.format('alter table %I.removed_queues owner to %s', {schema_name}, entry.owner);
  end loop;
  for entry in
    select case when a.grantee = 0 then 'public' else a.grantee::pg_catalog.regrole::text end as grantee,
           case a.privilege_type when 'INSERT' then 'insert, update, delete' else 'select' end as privileges
      from pg_catalog.pg_class c
     cross join pg_catalog.aclexplode(c.relacl) a
     where c.oid = queues and a.privilege_type in ('SELECT', 'INSERT')
  loop
    execute pg_catalog.format('grant %s on %I.removed_queues to %s', entry.privileges, {schema_name}, entry.grantee);
  end loop;
end
{quote};
