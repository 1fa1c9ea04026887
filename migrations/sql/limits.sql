-- Limits (docs/internals/limits.md). Part of functions.sql, whose rules apply. These functions only store settings: the next
-- claim of the queue applies them. They check what core/src/flow/settings.rs checks.
--
-- They disable sequential scans, which at SERIALIZABLE would conflict with changes to any other queue.

-- Validates a limit, and returns its rate's period and burst. `prefix` names the caller's arguments.
create or replace function {schema}.checked_limit(
  prefix text, running int, rate int, per interval, burst int, out period_us bigint, out max_burst int)
language plpgsql immutable
set search_path = pg_catalog, pg_temp
as {quote}
declare
  seconds constant numeric := extract(epoch from per);
  wrong   constant text := case
    when running not between 1 and {LIMIT_MAX} then format('running is %s; it must lie between 1 and {LIMIT_MAX}', running)
    when rate not between 1 and {LIMIT_MAX} then format('rate is %s; it must lie between 1 and {LIMIT_MAX}', rate)
    when burst not between 1 and {LIMIT_MAX} then format('burst is %s; it must lie between 1 and {LIMIT_MAX}', burst)
    when rate is null and burst is not null then 'burst needs a rate'
    when rate is null and per is not null then 'per needs a rate'
    when seconds * 1000000 not between {PERIOD_MIN_US} and {PERIOD_MAX_US} then
      format('per is %s; it must lie between a millisecond and 366 days', per)
  end;
begin
  if wrong is not null then
    raise exception '%', prefix || wrong using errcode = '22023';
  end if;
  if rate is not null then
    period_us := coalesce(seconds, 1) * 1000000;
    max_burst := coalesce(burst, least(rate, 1 + rate * 100000::bigint / greatest(period_us, 100000)));
  end if;
end
{quote};

-- Validates a queue's name and, unless `grouped` is false, that it has groups and the group's name is valid.
create or replace function {schema}.check_limited(queue text, grouped boolean, group_name text) returns void
language plpgsql stable
set search_path = pg_catalog, pg_temp
as {quote}
declare
  wrong constant text := case
    when check_limited.queue is null then 'queue must not be null'
    when not exists (select from {schema}.queue_lanes l where l.queue = check_limited.queue) then
      format('queue "%s" is not declared in this schema: run `awa declare-queue %L`, or call Client::declare_queue',
             check_limited.queue, check_limited.queue)
    when not grouped then null
    when group_name is null then 'group_name must not be null; the name of the default group is empty'
    when octet_length(group_name) > {NAME_BYTES_MAX} then
      format('group_name is %s bytes long; at most {NAME_BYTES_MAX} are allowed', octet_length(group_name))
    when not exists (select from {schema}.queue_limits q where q.queue = check_limited.queue and q.group_by is not null) then
      format('queue "%s" has no groups: set its limits with an argument to group by', check_limited.queue)
  end;
begin
  if wrong is not null then
    raise exception '%', wrong using errcode = '22023';
  end if;
end
{quote};

-- The stored form of a nested argument. No top-level name can contain its separator.
create or replace function {schema}.arg_path(variadic names text[]) returns text
language sql immutable strict
set search_path = pg_catalog, pg_temp
as {quote}
  select array_to_string($1, chr(31), '')
{quote};
comment on function {schema}.arg_path(text[]) is
  'Names a nested argument for set_limits, as in order_by => arg_path(''account'', ''id'').';

-- Whether the queue has ordered jobs under other keys than these.
create or replace function {schema}.has_other_order(queue text, group_by text, order_by text) returns boolean
language sql stable
set search_path = pg_catalog, pg_temp
as {quote}
  select exists (select from {schema}.queue_limits q
                  where q.queue = $1 and q.order_by is not null and (q.group_by, q.order_by) is distinct from ($2, $3))
     and exists (select from {schema}.flow_orders o where o.queue = $1)
{quote};

create or replace function {schema}.set_limits(
  queue text, running int default null, rate int default null, per interval default null, burst int default null,
  group_by text default null, group_running int default null, group_rate int default null, group_per interval default null,
  group_burst int default null, order_by text default null) returns void
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
#variable_conflict use_variable
declare
  of_queue record;
  of_group record;
  wrong    text;
  is_new   boolean := false;
  old_arg  text;
  paused   boolean;
  seqscan  constant text := current_setting('enable_seqscan');
begin
  perform set_config('enable_seqscan', 'off', true);
  perform {schema}.check_limited(queue, false, null);
  -- A queue's first limits need no search, which would conflict with another queue's first limits: see probe_promise.
  if current_setting('transaction_isolation') = 'serializable' then
    insert into {schema}.queue_limits (queue, epoch, version, is_removed) values (queue, 0, 0, true) on conflict do nothing;
    is_new := found;
  end if;
  select * into of_queue from {schema}.checked_limit('', running, rate, per, burst);
  select * into of_group from {schema}.checked_limit('group_', group_running, group_rate, group_per, group_burst);
  wrong := case
    when octet_length(group_by) not between 1 and {NAME_BYTES_MAX} or translate(group_by, chr(31), '.') ~ '[[:cntrl:]]'
         or '' = any (string_to_array(group_by, chr(31))) then
      'group_by must be the name of an argument: 1 to {NAME_BYTES_MAX} bytes, without control characters'
    when octet_length(order_by) not between 1 and {NAME_BYTES_MAX} or translate(order_by, chr(31), '.') ~ '[[:cntrl:]]'
         or '' = any (string_to_array(order_by, chr(31))) then
      'order_by must be the name of an argument: 1 to {NAME_BYTES_MAX} bytes, without control characters'
    when exists (select from unnest(array[group_by, order_by]) as a (arg), unnest(string_to_array(a.arg, chr(31))) as n (name)
                  where n.name <> a.arg and n.name ~ '^ *[-+]?[0-9]+$') then
      'the path of a nested argument names members of objects, and cannot contain a number'
    when group_by is null and num_nonnulls(group_running, group_rate) > 0 then
      'a limit for each group needs an argument to group by'
    when num_nonnulls(running, rate, group_by, order_by) = 0 then
      'no limit, group or ordering is given: set one, or call remove_limits'
    when is_new then null
    when {schema}.has_other_halts(queue, group_by, order_by) then
      format('queue "%s" has halted ordering keys, whose jobs would start without its current ordering: resume them first', queue)
    when {schema}.has_other_order(queue, group_by, order_by) then
      format('queue "%s" has unfinished ordered jobs, so its group and ordering arguments cannot change: wait for them, or remove its limits first', queue)
  end;
  if wrong is not null then
    raise exception '%', wrong using errcode = '22023';
  end if;
  -- Overrides and pauses name values of the old argument.
  select q.group_by into old_arg from {schema}.queue_limits q
   where not is_new and q.queue = queue and q.group_by is distinct from group_by for update;
  if found then
    delete from {schema}.group_limits g where g.queue = queue;
    with ended as (delete from {schema}.group_pauses g where g.queue = queue returning g.until)
    select exists (select from ended e where e.until > clock_timestamp()) into paused;
    if paused and old_arg is not null then
      raise exception 'queue "%" has paused groups, whose jobs would start without its current grouping: resume them first', queue
        using errcode = '22023';
    end if;
  end if;
  -- A head that failed while the previous ordering was being removed may have left a halt.
  if order_by is not null then
    delete from {schema}.halted_keys h
     where h.queue = queue and (is_new or not exists (select from {schema}.queue_limits q where q.queue = queue and q.order_by is not null));
  end if;
  insert into {schema}.queue_limits as q
  values (queue, 1, 1, false, running, rate, of_queue.period_us, of_queue.max_burst,
          group_by, group_running, group_rate, of_group.period_us, of_group.max_burst, order_by)
      on conflict on constraint queue_limits_pkey do update
     set epoch = q.epoch + ((q.is_removed, q.group_by, q.order_by) is distinct from (false, excluded.group_by, excluded.order_by))::int,
         version = q.version + 1, is_removed = false, running = excluded.running, rate = excluded.rate,
         period_us = excluded.period_us, burst = excluded.burst, group_by = excluded.group_by,
         group_running = excluded.group_running, group_rate = excluded.group_rate, group_period_us = excluded.group_period_us,
         group_burst = excluded.group_burst, order_by = excluded.order_by,
         fair_by = case when excluded.group_by is not null then q.fair_by end,
         allow_unordered = case when excluded.order_by is not null then q.allow_unordered end,
         halt_on_failure = case when excluded.order_by is not null then q.halt_on_failure end;
  perform set_config('enable_seqscan', seqscan, true);
end
{quote};
comment on function {schema}.set_limits(text, int, int, interval, int, text, int, int, interval, int, text) is
  'Replaces a queue''s concurrency and rate limits, groups and ordering. A rate is a number of jobs per `per`, by default a second.';

create or replace function {schema}.set_fairness(queue text, fair_by text) returns void
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
#variable_conflict use_variable
declare
  seqscan constant text := current_setting('enable_seqscan');
begin
  if fair_by is null or fair_by not in ('turn', 'running') then
    raise exception 'fair_by is %; it must be turn or running', quote_nullable(fair_by) using errcode = '22023';
  end if;
  perform set_config('enable_seqscan', 'off', true);
  -- The row lock orders this call with other changes.
  update {schema}.queue_limits q set fair_by = nullif(fair_by, 'turn') where q.queue = queue;
  perform {schema}.check_limited(queue, fair_by <> 'turn', '');
  perform set_config('enable_seqscan', seqscan, true);
end
{quote};
comment on function {schema}.set_fairness(text, text) is
  'Chooses which group of a queue gets free capacity first: by turn, or the one with the fewest jobs running.';

create or replace function {schema}.allow_unordered(queue text, allowed boolean default true) returns void
language plpgsql volatile
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as {quote}
#variable_conflict use_variable
declare
  is_ordered boolean;
begin
  if allowed is null then
    raise exception 'allowed must not be null' using errcode = '22023';
  end if;
  perform {schema}.check_limited(queue, false, null);
  update {schema}.queue_limits q set allow_unordered = nullif(allowed, false) where q.queue = queue
  returning q.order_by is not null into is_ordered;
  if allowed and is_ordered is not true then
    raise exception 'queue "%" is not ordered: set its limits with an argument to order by', queue using errcode = '22023';
  end if;
end
{quote};
comment on function {schema}.allow_unordered(text, boolean) is
  'Lets the jobs that lack a queue''s ordering argument run in any order, instead of failing.';

create or replace function {schema}.remove_limits(queue text) returns boolean
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
#variable_conflict use_variable
declare
  seqscan constant text := current_setting('enable_seqscan');
  existed boolean;
  old_arg text;
  paused  boolean;
begin
  perform set_config('enable_seqscan', 'off', true);
  perform {schema}.check_limited(queue, false, null);
  select q.group_by into old_arg from {schema}.queue_limits q where q.queue = queue and not q.is_removed for update;
  if {schema}.has_other_halts(queue, null, null) then
    raise exception 'queue "%" has halted ordering keys, whose jobs would start without its current ordering: resume them first', queue
      using errcode = '22023';
  end if;
  update {schema}.queue_limits q
     set epoch = q.epoch + 1, version = q.version + 1, is_removed = true, running = null, rate = null, period_us = null,
         burst = null, group_by = null, group_running = null, group_rate = null, group_period_us = null, group_burst = null,
         order_by = null, fair_by = null, allow_unordered = null, halt_on_failure = null
   where q.queue = queue and not q.is_removed;
  existed := found;
  if existed then
    delete from {schema}.group_limits g where g.queue = queue;
    with ended as (delete from {schema}.group_pauses g where g.queue = queue returning g.until)
    select exists (select from ended e where e.until > clock_timestamp()) into paused;
    if paused and old_arg is not null then
      raise exception 'queue "%" has paused groups, whose jobs would start without its current grouping: resume them first', queue
        using errcode = '22023';
    end if;
  else
    perform {schema}.await_standby();
  end if;
  perform set_config('enable_seqscan', seqscan, true);
  return existed;
end
{quote};
comment on function {schema}.remove_limits(text) is
  'Removes a queue''s limits, groups and ordering, with all overrides. False if it had none. Fails while a group is paused or a key is halted.';

create or replace function {schema}.set_group_limit(
  queue text, group_name text, running int default null, rate int default null, per interval default null,
  burst int default null) returns boolean
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
#variable_conflict use_variable
declare
  seqscan constant text := current_setting('enable_seqscan');
  checked record;
  changed boolean;
begin
  perform set_config('enable_seqscan', 'off', true);
  select * into checked from {schema}.checked_limit('', running, rate, per, burst);
  -- The row lock orders this call with other changes, and the new version makes claims review the groups.
  update {schema}.queue_limits q set version = q.version + 1 where q.queue = queue;
  perform {schema}.check_limited(queue, true, group_name);
  if num_nonnulls(running, rate) > 0 then
    insert into {schema}.group_limits values (queue, group_name, running, rate, checked.period_us, checked.max_burst)
        on conflict on constraint group_limits_pkey do update
       set running = excluded.running, rate = excluded.rate, period_us = excluded.period_us, burst = excluded.burst;
  else
    delete from {schema}.group_limits g where g.queue = queue and g.group_name = group_name;
  end if;
  changed := found;
  perform set_config('enable_seqscan', seqscan, true);
  return changed;
end
{quote};
comment on function {schema}.set_group_limit(text, text, int, int, interval, int) is
  'Overrides the concurrency or rate limit of one group. With neither, deletes the override, and returns whether there was one.';

create or replace function {schema}.pause_group(queue text, group_name text, duration interval default null) returns void
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
#variable_conflict use_variable
declare
  seqscan constant text := current_setting('enable_seqscan');
begin
  perform set_config('enable_seqscan', 'off', true);
  perform {schema}.check_limited(queue, true, group_name);
  if extract(epoch from duration) * 1000000 not between 1 and {DELAY_MAX_US} then
    raise exception 'duration is %; it must be positive and at most a century', duration using errcode = '22023';
  end if;
  perform {schema}.append_group_pause(queue, group_name, coalesce(clock_timestamp() + duration, 'infinity'));
  perform set_config('enable_seqscan', seqscan, true);
end
{quote};
comment on function {schema}.pause_group(text, text, interval) is
  'Stops a group''s jobs from starting for this long, or until resume_group. The longest pause holds.';

-- Also deletes the queue's expired pauses, without waiting for any. Under an older snapshot that can conflict with pauses of other
-- groups, so it is left to other callers while the table is small.
create or replace function {schema}.append_group_pause(queue text, group_name text, until timestamptz) returns void
language sql volatile
set search_path = pg_catalog, pg_temp
as {quote}
  delete from {schema}.group_pauses p
   where (select current_setting('transaction_isolation') in ('read committed', 'read uncommitted')
                 or pg_relation_size(format('%I.group_pauses', {schema_name})) > 256 * 1024)
     and p.ctid = any (array(select e.ctid from {schema}.group_pauses e
                              where e.queue = $1 and e.until < now() for update skip locked));
  insert into {schema}.group_pauses values ($1, $2, $3)
{quote};

create or replace function {schema}.resume_group(queue text, group_name text) returns boolean
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
#variable_conflict use_variable
declare
  seqscan    constant text := current_setting('enable_seqscan');
  was_paused boolean;
begin
  perform set_config('enable_seqscan', 'off', true);
  update {schema}.queue_limits q set version = q.version + 1 where q.queue = queue;
  perform {schema}.check_limited(queue, true, group_name);
  with ended as (delete from {schema}.group_pauses p where p.queue = queue and p.group_name = group_name returning p.until)
  select exists (select from ended e where e.until > clock_timestamp()) into was_paused;
  perform set_config('enable_seqscan', seqscan, true);
  return was_paused;
end
{quote};
comment on function {schema}.resume_group(text, text) is 'Ends the pause of a group. False if it was not paused.';

-- Returns how many of its parked jobs a claim has found, or rolls the claim back if one is gone.
create or replace function {schema}.expect_parked(jobs bigint, expected int) returns bigint
language plpgsql volatile set search_path = pg_catalog, pg_temp
as {quote}
begin
  if jobs < expected then
    raise exception 'a waiting job was cancelled or moved during the claim; the worker will claim again' using errcode = '40001';
  end if;
  return jobs;
end
{quote};
