-- Schedules (docs/guide/schedule.md). Part of functions.sql, whose rules apply. The functions run with their owner's privileges,
-- so that a role can be allowed to manage schedules and nothing else.

-- Only workers can read a cron expression. Until one has, next_at is the latest run time, which no clock reaches.
create or replace function {schema}.set_schedule(
  name text, expression text, job jsonb, zone text default 'UTC', catch_up int default 1, skip_overlap boolean default false
) returns text
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
#variable_conflict use_column
declare
  control constant text := E'[\\u0001-\\u001F\\u007F-\\u009F\\u2028\\u2029]';
  never   constant timestamptz := '{RUN_AT_MAX}';
  wrong   text;
  parts   record;
  options jsonb;
  state   text;
begin
  select case
           when t.value is null then format('%s must not be null', t.field)
           when t.value = '' then format('%s must not be empty', t.field)
           when octet_length(t.value) > t.most then
             format('%s is %s bytes long; at most %s are allowed', t.field, octet_length(t.value), t.most)
           when t.value ~ control then format('%s holds a control character', t.field)
         end as problem
    into wrong
    from (values ('schedule', set_schedule.name, {NAME_BYTES_MAX}), ('expression', set_schedule.expression, {EXPRESSION_BYTES_MAX}),
                 ('zone', set_schedule.zone, {NAME_BYTES_MAX})) as t (field, value, most)
   order by problem
   limit 1;
  wrong := coalesce(wrong, case
    when set_schedule.catch_up is null then 'catch_up must not be null'
    when set_schedule.catch_up not between 0 and {CATCH_UP_MAX} then
      format('catch_up is %s; it must lie between 0 and {CATCH_UP_MAX}', set_schedule.catch_up)
    when set_schedule.skip_overlap is null then 'skip_overlap must not be null'
    when set_schedule.job -> 'key' is not null then
      'a schedule that is set from SQL cannot have the field "key": set it with `awa schedule set`, or use skip_overlap'
    when set_schedule.job -> 'run_at' is not null then
      'a scheduled job cannot have the field "run_at": put the time in the expression, or schedule a plain job whose handler enqueues this job'
  end);
  if wrong is not null then
    raise exception '%', wrong using errcode = '22023';
  end if;
  parts := {schema}.read_job(set_schedule.job, 'scheduled job');
  if set_schedule.job -> 'on_failure' <> 'null' then
    -- The format of awa/src/schedule/options.rs.
    select jsonb_build_object('on_failure', jsonb_build_object(
             'queue', l.queue, 'priority', l.priority, 'shard', l.enqueue_shard, 'kind', h.kind, 'args', h.args::text,
             'max_attempts', h.max_attempts, 'payload', h.payload::text,
             'on_cancel', coalesce((set_schedule.job -> 'on_failure' ->> 'on_cancel')::boolean, false)))
      into strict options
      from {schema}.read_job(set_schedule.job -> 'on_failure', 'hook') as h
      join {schema}.queue_lanes l on l.lane_id = h.lane_id;
  end if;

  perform {schema}.begin_announcing();
  insert into {schema}.schedules as s
         (name, expression, zone, queue, priority, enqueue_shard, kind, args, max_attempts, payload, catch_up, skip_overlap,
          next_at, declared_by, declared_at, worker_id, job_options)
  select set_schedule.name, set_schedule.expression, set_schedule.zone, l.queue, l.priority, l.enqueue_shard, parts.kind,
         parts.args, parts.max_attempts, parts.payload, set_schedule.catch_up, set_schedule.skip_overlap,
         never, format('role %s, in SQL', session_user), clock_timestamp(), 0, options
    from {schema}.queue_lanes l
   where l.lane_id = parts.lane_id
      on conflict (name) do update
     set revision = s.revision + 1, expression = excluded.expression, zone = excluded.zone, queue = excluded.queue,
         priority = excluded.priority, enqueue_shard = excluded.enqueue_shard, kind = excluded.kind, args = excluded.args,
         max_attempts = excluded.max_attempts, payload = excluded.payload, catch_up = excluded.catch_up,
         skip_overlap = excluded.skip_overlap,
         next_at = case when (s.expression, s.zone) = (excluded.expression, excluded.zone) then s.next_at else never end,
         error = case when (s.expression, s.zone) = (excluded.expression, excluded.zone) then s.error end,
         declared_by = excluded.declared_by, declared_at = clock_timestamp(), worker_id = 0, undeclared_at = null,
         -- The caller cannot restate a unique key, so it stays while the kind does.
         job_options = case when s.kind = excluded.kind and s.job_options -> 'unique' is not null
                            then jsonb_build_object('unique', s.job_options -> 'unique') || coalesce(options, '{}')
                            else options end
   where not exists (select from {schema}.workers w where w.worker_id = s.worker_id)
     and not (s.job_options -> 'unique' is not null and s.kind = excluded.kind and s.args <> excluded.args)
  returning case when s.next_at = never then case when s.error is null then 'pending' else 'invalid' end
                 when s.paused_by is not null then 'paused'
                 else 'active' end
    into state;
  if not found then
    raise exception 'schedule "%": %', set_schedule.name,
      case when exists (select from {schema}.schedules s join {schema}.workers w using (worker_id) where s.name = set_schedule.name)
           then 'a running worker declares it, so change it in that worker''s code'
           else 'its unique key may not fit other args, so change both with `awa schedule set`' end
      using errcode = '22023';
  end if;
  perform set_config('awa.announcing', '', true);
  return state;
end
{quote};
comment on function {schema}.set_schedule(text, text, jsonb, text, int, boolean) is
  'Creates or replaces a schedule, and returns its state. A new expression or zone is pending until a worker validates it.';

create or replace function {schema}.remove_schedule(name text) returns boolean
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
declare
  seqscan constant text := current_setting('enable_seqscan');
  probed  record;
begin
  if remove_schedule.name is null then
    raise exception 'schedule must not be null' using errcode = '22023';
  end if;
  perform {schema}.await_standby();
  if current_setting('transaction_isolation') <> 'serializable' then
    delete from {schema}.schedules s where s.name = remove_schedule.name;
    return found;
  end if;
  -- A search would conflict with changes to other schedules (see probe_promise), so an upsert finds the row or adds a placeholder.
  insert into {schema}.schedules as s
         (name, expression, zone, queue, priority, enqueue_shard, kind, args, max_attempts, catch_up, next_at, declared_by, declared_at, worker_id)
  values (left(remove_schedule.name, {NAME_BYTES_MAX} + 1), '', '', '-', 0, 0, '-', '{}', 0, 0, now(), '', now(), 0)
      on conflict on constraint schedules_pkey do update set worker_id = 1
  returning s.ctid as address, s.worker_id = 1 as existed into probed;
  perform set_config('enable_seqscan', 'off', true);
  delete from {schema}.schedules s where s.ctid = probed.address;
  perform set_config('enable_seqscan', seqscan, true);
  return probed.existed;
end
{quote};
comment on function {schema}.remove_schedule(text) is 'Removes a schedule, but not its jobs. Returns whether it existed.';

create or replace function {schema}.list_schedules()
returns table (
  name text, state text, error text, expression text, zone text, queue text, kind text, args jsonb, catch_up int,
  skip_overlap boolean, next_at timestamptz, last_at timestamptz, last_job bigint, skipped bigint, last_skipped_at timestamptz
)
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
declare
  never constant timestamptz := '{RUN_AT_MAX}';
begin
  return query
  select s.name,
         case when s.next_at = never then case when s.error is null then 'pending' else 'invalid' end
              when s.paused_by is not null then 'paused'
              when s.stopped_at >= s.undeclared_at and s.undeclared_at >= s.declared_at then 'stopped'
              else 'active' end,
         case when s.next_at = never then s.error end, s.expression, s.zone, s.queue, s.kind, s.args, s.catch_up::int,
         s.skip_overlap, nullif(s.next_at, never), s.last_at, s.last_job_id, s.skipped, s.last_skipped_at
    from {schema}.schedules s
   order by s.name collate "C";
end
{quote};
comment on function {schema}.list_schedules() is 'All schedules by name, each with its state: active, paused, stopped, pending or invalid.';
