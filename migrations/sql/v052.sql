-- v052: limits, groups and ordering (docs/internals/limits.md). Additive: older programs ignore these tables and columns, and
-- activation excludes older workers once a queue has limits.

-- A row stays after its limits are removed, until the queue's parked jobs have drained.
create table {schema}.queue_limits (
  queue           text collate "C" primary key,
  epoch           bigint not null,
  version         bigint not null,
  is_removed      boolean not null,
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
  check (pg_catalog.num_nulls(rate, period_us, burst) in (0, 3)),
  check (pg_catalog.num_nulls(group_rate, group_period_us, group_burst) in (0, 3))
);

create table {schema}.group_limits (
  queue      text collate "C" not null,
  group_name text collate "C" not null,
  running    int check (running > 0),
  rate       int check (rate > 0),
  period_us  bigint check (period_us > 0),
  burst      int check (burst > 0),
  primary key (queue, group_name),
  check (pg_catalog.num_nulls(rate, period_us, burst) in (0, 3))
);

-- Pauses are appended, so that outcomes never wait for one another. A group's longest pause holds.
create table {schema}.group_pauses (
  queue      text collate "C" not null,
  group_name text collate "C" not null,
  until      timestamptz not null
);
create index group_pauses_by_group on {schema}.group_pauses (queue, group_name, until);
alter table {schema}.group_pauses replica identity full;

-- Only limited claims write the flow tables; core/src/flow/records.rs describes their columns. A changed row is deleted and
-- inserted with a higher revision, so a lookup finds it before any version that an old snapshot keeps alive.
create table {schema}.flow_queues (
  revision      bigint not null,
  epoch         bigint not null,
  version       bigint not null,
  clock         bigint not null,
  read_at       timestamptz not null,
  checked_at    bigint not null,
  running       bigint not null,
  level         bigint not null,
  level_at      bigint not null,
  counter       bigint not null,
  due_from      bigint not null,
  expires_from  bigint not null,
  attempts_from bigint not null,
  rekey_after   bigint,
  review_from   text,
  sweep_group   text not null,
  sweep_order   text not null,
  queue         text collate "C" not null,
  primary key (queue, revision)
);

create table {schema}.flow_groups (
  revision   bigint not null,
  running    bigint not null,
  level      bigint not null,
  level_at   bigint not null,
  due        bigint,
  expires    bigint,
  turn       bigint not null,
  servings   bigint not null,
  -- For each priority, the number of waiting jobs and the cursor.
  lines      bigint[] not null,
  queue      text collate "C" not null,
  group_name text collate "C" not null,
  primary key (queue, group_name, revision)
);
create index flow_groups_due on {schema}.flow_groups (queue, due, turn) where due is not null;
create index flow_groups_idle on {schema}.flow_groups (queue, expires) where expires is not null;

create table {schema}.flow_orders (
  revision     bigint not null,
  head         bigint not null,
  running      bigint not null,
  after_number bigint not null,
  queue        text collate "C" not null,
  group_name   text collate "C" not null,
  order_name   text collate "C" not null,
  primary key (queue, group_name, order_name, revision)
);

create table {schema}.flow_attempts (
  receipt_id bigint not null,
  job_id     bigint not null,
  queue      text collate "C" not null,
  group_name text collate "C" not null,
  order_name text collate "C",
  primary key (queue, receipt_id)
);

-- A parked job has a run_at that no other job can have, and its real one in due_at. It has a priority unless it is behind the
-- head of its ordering key. The constraint stops an older program's move, which would strand the job without its keys.
alter table {schema}.deferred_jobs
  add column if not exists due_at timestamptz,
  add column if not exists flow_number bigint,
  add column if not exists flow_priority smallint,
  add column if not exists flow_queue text collate "C",
  add column if not exists flow_group text collate "C",
  add column if not exists flow_order text collate "C",
  drop constraint if exists parked_jobs_have_keys,
  add constraint parked_jobs_have_keys check ((run_at = '10000-01-01 00:00:00+00') = (flow_queue is not null)) not valid;
create index if not exists deferred_jobs_by_line on {schema}.deferred_jobs (flow_queue, flow_group, flow_priority, flow_number)
  where flow_priority is not null;
create index if not exists deferred_jobs_by_order on {schema}.deferred_jobs (flow_queue, flow_group, flow_order, flow_number)
  where flow_priority is null and flow_order is not null;

-- Existing readers and workers need no new grants. If another role migrates, such as a superuser, the tables go to the
-- installation's owner.
do {quote}
declare
  claims constant regclass := pg_catalog.format('%I.lease_claim_batches', {schema_name});
  name   text;
  entry  record;
begin
  foreach name in array
    array['queue_limits', 'group_limits', 'group_pauses', 'flow_queues', 'flow_groups', 'flow_orders', 'flow_attempts']
  loop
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
