-- Halted ordering keys (docs/internals/limits.md). Part of functions.sql, whose rules apply.

create or replace function {schema}.halt_on_failure(queue text, halts boolean default true) returns void
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
#variable_conflict use_variable
declare
  is_ordered boolean;
begin
  if halts is null then
    raise exception 'halts must not be null' using errcode = '22023';
  end if;
  perform {schema}.check_limited(queue, false, null);
  update {schema}.queue_limits q set halt_on_failure = nullif(halts, false) where q.queue = queue
  returning q.order_by is not null into is_ordered;
  if halts and is_ordered is not true then
    raise exception 'queue "%" is not ordered: set its limits with an argument to order by', queue using errcode = '22023';
  end if;
end
{quote};
comment on function {schema}.halt_on_failure(text, boolean) is
  'Makes the later jobs of an ordering key wait when its head fails permanently, until that job is retried or the key is resumed.';

-- Validates the name of an ordering key. The row lock orders the caller with other changes of the queue's limits.
create or replace function {schema}.lock_order_key(queue text, key text, group_name text) returns void
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
#variable_conflict use_variable
declare
  settings record;
  wrong    text;
begin
  select q.group_by, q.order_by into settings from {schema}.queue_limits q where q.queue = queue for update;
  perform {schema}.check_limited(queue, group_name is not null, group_name);
  wrong := case
    when key is null then 'key must not be null'
    when octet_length(key) > {NAME_BYTES_MAX} then format('key is %s bytes long; at most {NAME_BYTES_MAX} are allowed', octet_length(key))
    when settings.order_by is null then format('queue "%s" is not ordered: set its limits with an argument to order by', queue)
    when settings.group_by is not null and group_name is null then
      format('queue "%s" has groups, and each has its own ordering keys: name the key''s group too', queue)
  end;
  if wrong is not null then
    raise exception '%', wrong using errcode = '22023';
  end if;
end
{quote};

create or replace function {schema}.pause_key(queue text, key text, group_name text default null) returns void
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
begin
  perform {schema}.lock_order_key($1, $2, $3);
  insert into {schema}.halted_keys values ($1, coalesce($3, ''), $2, 0) on conflict do nothing;
end
{quote};
comment on function {schema}.pause_key(text, text, text) is
  'Makes the jobs of an ordering key wait until resume_key. Its current head still runs to its end.';

create or replace function {schema}.resume_key(queue text, key text, group_name text default null) returns boolean
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
begin
  perform {schema}.lock_order_key($1, $2, $3);
  delete from {schema}.halted_keys h where h.queue = $1 and h.group_name = coalesce($3, '') and h.order_name = $2;
  return found;
end
{quote};
comment on function {schema}.resume_key(text, text, text) is
  'Lets the next job of a paused or halted ordering key run, and skips a failed head. False if the key was neither.';

-- Whether the queue has halted keys under other arguments than these.
create or replace function {schema}.has_other_halts(queue text, group_by text, order_by text) returns boolean
language sql stable
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
  select exists (select from {schema}.queue_limits q
                  where q.queue = $1 and q.order_by is not null and (q.group_by, q.order_by) is distinct from ($2, $3))
     and exists (select from {schema}.halted_keys h where h.queue = $1)
{quote};

-- Halts the ordering keys whose heads have just failed in these attempts, in the queues that halt on a failure. Returns true. An
-- attempt that began before the current ordering may have the key of an earlier epoch, or run beside its head.
create or replace function {schema}.halt_keys(lanes bigint[], receipts bigint[]) returns boolean
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan
as {quote}
declare
  halting record;
begin
  for halting in
    select f.lane_id, q.queue, q.epoch
      from (select distinct unnest(lanes)) as f (lane_id)
     cross join lateral (select l.queue from {schema}.queue_lanes l where l.lane_id = f.lane_id offset 0) as l
     cross join lateral (select q.queue, q.epoch from {schema}.queue_limits q where q.queue = l.queue and q.halt_on_failure offset 0) as q
  loop
    continue when halting.epoch is distinct from
      (select s.epoch from {schema}.flow_queues s where s.queue = halting.queue order by s.revision desc limit 1);
    insert into {schema}.halted_keys (queue, group_name, order_name, job_id)
    select a.queue, a.group_name, a.order_name, a.job_id
      from unnest(lanes, receipts) as f (lane_id, receipt_id)
     cross join lateral (select a.* from {schema}.flow_attempts a where a.queue = halting.queue and a.receipt_id = f.receipt_id offset 0) as a
     where f.lane_id = halting.lane_id
       and a.job_id = (select o.head from {schema}.flow_orders o
                        where o.queue = halting.queue and o.group_name = a.group_name and o.order_name = a.order_name
                        order by o.revision desc limit 1)
        on conflict do nothing;
  end loop;
  return true;
end
{quote};
