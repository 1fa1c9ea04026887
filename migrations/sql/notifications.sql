-- Notifications from SQL (docs/internals/worker.md#notifications). Part of functions.sql, whose rules apply.

create or replace function {schema}.notifications_enabled() returns boolean
language plpgsql stable security definer
set search_path = pg_catalog, pg_temp set jit = off
as {quote}
begin
  return not exists (select from {schema}.notification_settings s where not s.enabled);
end
{quote};
comment on function {schema}.notifications_enabled() is 'Whether the SQL functions of this installation notify workers.';

create or replace function {schema}.set_notifications(enabled boolean) returns void
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
begin
  if set_notifications.enabled is null then
    raise exception 'enabled must not be null' using errcode = '22023';
  end if;
  insert into {schema}.notification_settings values (true, set_notifications.enabled)
      on conflict (singleton) do update set enabled = excluded.enabled;
end
{quote};
comment on function {schema}.set_notifications(boolean) is
  'Turns notifications from SQL functions on or off for the whole installation. Without them, workers find jobs by polling.';

-- Has the jobs, wake-ups and schedules that the transaction writes from now on announced when it commits, unless notifications
-- are off. The caller clears awa.announcing afterwards: the library announces its own rows on another connection.
create or replace function {schema}.begin_announcing() returns text
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
declare
  wanted constant text := lower(coalesce(current_setting('awa.notify', true), ''));
begin
  if wanted not in ('', 'on', 'true', 'off', 'false') then
    raise exception 'the setting awa.notify is "%"; it must be on or off', wanted using errcode = '22023';
  end if;
  return set_config('awa.announcing',
                    case when wanted not in ('off', 'false') and {schema}.notifications_enabled() then 'on' else '' end, true);
end
{quote};

-- Notifies a lane's workers. This is only a hint, so it is skipped wherever it could fail the commit: NOTIFY prevents PREPARE
-- TRANSACTION, takes a lock at commit, and needs room in the notification queue.
--
-- PostgreSQL holds that lock, one for the whole server, until the commit is replicated. So a transaction notifies only if it gets an
-- advisory lock without waiting, and each 50 ms interval announces three lanes at most, each once. The word `all` makes workers
-- poll for the rest. It is sent with an interval's third lane, and after a transaction has found the advisory lock taken.
-- Each second has its own advisory lock, because SET CONSTRAINTS can fire the trigger long before the commit.
--
-- The state is in a sequence, which is not transactional. From the lowest bit: three lanes of 12 bits, whether the lock was found
-- taken, and 16 bits of the interval's number.
create or replace function {schema}.announce_job(lane bigint) returns void
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
declare
  skipped constant bigint := 1::bigint << 36;
  code    constant bigint := abs(announce_job.lane % 4093) + 1;
  tick    constant bigint := floor(date_part('epoch', clock_timestamp()) * 20)::bigint & 65535;
  state   bigint;
  lanes   bigint;
  payload text;
begin
  if current_setting('max_prepared_transactions') <> '0' or current_setting('lock_timeout') <> '0'
     or current_setting('transaction_read_only') = 'on'
     -- The holder of the server's lock may be waiting for a standby, which this caller chose not to do.
     or (current_setting('synchronous_commit') in ('off', 'local') and current_setting('synchronous_standby_names') <> '') then
    return;
  end if;
  if announce_job.lane = {SCHEDULES_LANE} then
    -- Workers rarely poll for schedules, so these don't compete with jobs.
    if not pg_try_advisory_xact_lock(hashtextextended('awa announce schedules ' || {schema_name}, tick / 20)) then
      return;
    end if;
    payload := announce_job.lane;
  else
    state := coalesce(pg_sequence_last_value({notify_seq}), 0);
    lanes := case when state >> 37 = tick then state & (skipped - 1) else 0 end;
    if code in (lanes & 4095, lanes >> 12) or lanes >> 24 <> 0 then
      return;
    end if;
    if not pg_try_advisory_xact_lock(hashtextextended('awa announce jobs ' || {schema_name}, tick / 20)) then
      if state & skipped = 0 then
        perform setval({notify_seq}, state | skipped);
      end if;
      return;
    end if;
    perform setval({notify_seq}, (tick << 37) | (lanes << 12) | code);
    payload := concat(announce_job.lane, case when lanes >> 12 <> 0 or state & skipped <> 0 then ' all' end, ' throttled');
  end if;
  if pg_notification_queue_usage() < 0.1 then
    perform pg_notify({channel}, payload);
  end if;
end
{quote};

-- The triggers are deferred, so that a transaction that stays open or rolls back takes no other transaction's notification.
create or replace function {schema}.announce_row() returns trigger
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
begin
  if tg_nargs = 0 then
    perform {schema}.announce_job(new.lane_id);
  else
    perform {schema}.announce_job(tg_argv[0]::bigint);
  end if;
  return null;
end
{quote};
do {quote}
declare
  missing record;
begin
  for missing in
    select w.*
      from (values ('ready_entries', 'insert', ''), ('wake_ups', 'insert', '0'),
                   ('schedules', 'insert or update', '{SCHEDULES_LANE}')) as w (name, events, lane)
     where not exists (select from pg_catalog.pg_trigger t
                        where t.tgrelid = pg_catalog.format('%I.%I', {schema_name}, w.name)::pg_catalog.regclass
                          and t.tgname = 'announce_row')
  loop
    execute pg_catalog.format(
      'create constraint trigger announce_row after %3$s on %1$I.%2$I deferrable initially deferred for each row
         when (pg_catalog.current_setting(''awa.announcing'', true) operator(pg_catalog.=) ''on'')
         execute function %1$I.announce_row(%4$s)', {schema_name}, missing.name, missing.events, missing.lane);
  end loop;
end
{quote};

create or replace function {schema}.notify_workers(queue text) returns void
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
declare
  lanes text;
begin
  select string_agg(l.lane_id::text, ' ' order by l.lane_id) into lanes
    from {schema}.queue_lanes l where l.queue = notify_workers.queue;
  if lanes is null then
    raise exception using errcode = '22023', message =
      format('queue "%s" is not declared in this schema: run `awa declare-queue %L`, or call Client::declare_queue',
             notify_workers.queue, notify_workers.queue);
  end if;
  if {schema}.notifications_enabled() and pg_notification_queue_usage() < 0.5 then
    perform pg_notify({channel}, lanes);
  end if;
end
{quote};
comment on function {schema}.notify_workers(text) is
  'Wakes the workers of a queue, without the throttle and the exceptions of enqueue. Call it after the COMMIT of jobs: inside, it makes commits wait for one another.';
