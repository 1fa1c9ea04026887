-- v063: schedules with unique keys and failure hooks. Additive: older programs ignore these columns.

-- A table with pending trigger events cannot be altered, and a migration tool's transaction may have set a schedule.
do {quote}
declare
  announces constant boolean := exists (
    select from pg_catalog.pg_constraint k join pg_catalog.pg_namespace n on n.oid = k.connamespace
     where n.nspname = {schema_name} and k.conname = 'announce_row');
begin
  if announces then
    set constraints {schema}.announce_row immediate;
  end if;
  alter table {schema}.schedules
    -- The job's unique key and failure hook, or NULL if it has neither.
    add column if not exists job_options jsonb,
    -- Programs that know job_options copy last_job_id here. Older programs don't, so they cannot enqueue the job without them.
    add column if not exists options_job_id bigint
      constraint key_or_hook_needs_a_newer_release check (job_options is null or last_job_id is not distinct from options_job_id),
    -- When a worker noticed that the declaring worker had ended. The value is stale if it precedes declared_at.
    add column if not exists undeclared_at timestamptz;
  if announces then
    set constraints {schema}.announce_row deferred;
  end if;
end
{quote};

-- The limits that code last declared for a queue. Those in queue_limits apply, and differ where an operator has changed them.
create table if not exists {schema}.declared_limits (
  queue           text collate "C" primary key,
  running         int check (running > 0),
  rate            int check (rate > 0),
  period_us       bigint check (period_us > 0),
  burst           int check (burst > 0),
  group_by        text,
  group_running   int check (group_running > 0),
  group_rate      int check (group_rate > 0),
  group_period_us bigint check (group_period_us > 0),
  group_burst     int check (group_burst > 0),
  order_by        text,
  fair_by         text check (fair_by = 'running'),
  check (pg_catalog.num_nulls(rate, period_us, burst) in (0, 3)),
  check (pg_catalog.num_nulls(group_rate, group_period_us, group_burst) in (0, 3))
);
-- Some databases enable it for each new table.
alter table {schema}.declared_limits disable row level security;

-- Existing roles need no new grants: a role that can set limits can declare them.
do {quote}
declare
  limits   constant regclass := pg_catalog.format('%I.queue_limits', {schema_name});
  declared constant regclass := pg_catalog.format('%I.declared_limits', {schema_name});
  entry    record;
begin
  execute pg_catalog.format('alter table %s owner to %s', declared,
                            (select c.relowner::pg_catalog.regrole from pg_catalog.pg_class c where c.oid = limits));
  for entry in
    select case when a.grantee = 0 then 'public' else a.grantee::pg_catalog.regrole::text end as grantee, a.privilege_type
      from pg_catalog.pg_class c
     cross join pg_catalog.aclexplode(c.relacl) a
     where c.oid = limits and a.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE')
  loop
    execute pg_catalog.format('grant %s on %s to %s', entry.privilege_type, declared, entry.grantee);
  end loop;
end
{quote};
