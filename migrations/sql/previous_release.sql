-- Functions that only programs of v063 call. They keep those programs running during a deploy, so the release after v064 drops them.
-- Part of functions.sql, whose rules apply.

create or replace function {schema}.cached_enqueue(bigint, text, jsonb, smallint, jsonb) returns table (job_id bigint, xid xid8)
language plpgsql volatile set search_path = pg_catalog, pg_temp set enable_seqscan = on
as {quote}
begin
  job_id := {schema}.enqueue_one($1, $2, $3, $4, $5);
  xid := pg_current_xact_id();
  return next;
end
{quote};

create or replace function {schema}.cached_flow(text)
returns table (now timestamptz, "position" bigint, paused boolean, asked boolean, settings_epoch bigint, settings_version bigint,
  is_removed boolean, running int, rate int, period_us bigint, burst int, group_by text, group_running int, group_rate int,
  group_period_us bigint, group_burst int, order_by text, fair_by text, revision bigint, epoch bigint, version bigint,
  clock bigint, read_at timestamptz, checked_at bigint, attempts bigint, level bigint, level_at bigint, counter bigint,
  due_from bigint, expires_from bigint, attempts_from bigint, rekey_after bigint, review_from text, sweep_group text,
  sweep_order text, heads bigint)
language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set enable_bitmapscan = off
set plan_cache_mode = force_generic_plan
as {quote}
begin
  return query
  select f.now, f."position", f.paused, f.asked, f.settings_epoch, f.settings_version, f.is_removed, f.running, f.rate, f.period_us,
         f.burst, f.group_by, f.group_running, f.group_rate, f.group_period_us, f.group_burst, f.order_by, f.fair_by, f.revision,
         f.epoch, f.version, f.clock, f.read_at, f.checked_at, f.attempts, f.level, f.level_at, f.counter, f.due_from, f.expires_from,
         f.attempts_from, f.rekey_after, f.review_from, f.sweep_group, f.sweep_order, f.heads
    from {schema}.cached_queue_flow($1) as f;
end
{quote};

create or replace function {schema}.cached_waiting(text, text, bigint, bigint[], bigint[], bigint, bigint, bigint, int, bigint, bigint, int)
returns table (seen text, lanes bigint, epoch bigint, open_segment bigint, strays bigint, left_from bigint, job_id bigint, lane_id bigint,
  ready_slot int, lane_seq bigint, group_name text, order_name text, rejoins boolean)
language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set enable_bitmapscan = off
set plan_cache_mode = force_generic_plan
as {quote}
begin
  return query
  select f.seen, f.lanes, f.epoch, f.open_segment, f.strays, f.left_from, f.job_id, f.lane_id, f.ready_slot, f.lane_seq, f.group_name,
         f.order_name, f.rejoins
    from {schema}.cached_arrivals($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, false, $12) as f;
end
{quote};

-- The range of due times is always that of the queue's row.
create or replace function {schema}.cached_groups(text, text[], bigint, bigint, bigint)
returns table (now timestamptz, group_name text, is_listed boolean, attempts bigint, level bigint, level_at bigint, due bigint, turn bigint,
  expires bigint, servings bigint, lines bigint[], running int, rate int, period_us bigint, burst int, paused_until timestamptz)
language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set enable_bitmapscan = off
set plan_cache_mode = force_generic_plan
as {quote}
begin
  return query
  select f.now, f.group_name, f.is_listed, f.attempts, f.level, f.level_at, f.due, f.turn, f.expires, f.servings, f.lines, f.running, f.rate,
         f.period_us, f.burst, f.paused_until
    from {schema}.cached_due_groups($1, $2, false, $4, 0, 1000000) as f;
end
{quote};

create or replace function {schema}.cached_orders(text, text[], text[], boolean[])
returns table (group_name text, order_name text, head bigint, running bigint, after_number bigint, head_has_left boolean, job_id bigint,
  lane_id bigint, flow_number bigint)
language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set enable_bitmapscan = off
set plan_cache_mode = force_generic_plan
as {quote}
begin
  return query
  select f.group_name, f.order_name, f.head, f.running, f.after_number, f.head_has_left, f.job_id, f.lane_id, f.flow_number
    from {schema}.cached_heads($1, $2, $3, $4, false) as f;
end
{quote};

-- Serves the first jobs of some lines, given by group, priority, cursor and number of jobs, up to $6 bytes.
create or replace function {schema}.cached_serve(text, text[], smallint[], bigint[], bigint[], bigint, bigint, timestamptz, timestamptz, bigint)
returns table (found bigint[], group_name text, priority smallint, number bigint, order_name text, claim_slot int, batch_id bigint,
  place bigint, job_id bigint, run_lease bigint, attempt smallint, max_attempts smallint, run_at timestamptz, created_at timestamptz,
  traits int, kind text, args text, payload text)
language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set enable_bitmapscan = off
set plan_cache_mode = force_generic_plan
as {quote}
#variable_conflict use_column
declare
  chosen record;
begin
  select coalesce(array_agg(f.line), '{}') as lines, array_agg(f.flow_group) filter (where f.fits) as groups,
         array_agg(f.flow_priority) filter (where f.fits) as priorities, array_agg(f.flow_number) filter (where f.fits) as numbers,
         array_agg(f.flow_order) filter (where f.fits) as orders
    into chosen
    from (select a.line, r.*, sum(r.bytes) over w <= $6 or row_number() over w = 1 as fits
            from unnest($2, $3, $4, $5) with ordinality as a (group_name, priority, after_number, jobs, line)
           cross join lateral (
             select r.flow_group, r.flow_priority, r.flow_number, r.flow_order, (pg_column_size(r.args)::bigint + coalesce(pg_column_size(r.payload), 0))
                    * case when coalesce(pg_column_compression(r.args), pg_column_compression(r.payload)) is null then 1 else 100 end as bytes
               from {schema}.deferred_jobs r
              where r.flow_queue = $1 and r.flow_group = a.group_name and r.flow_priority = a.priority and r.flow_number > a.after_number
              order by r.flow_number
              limit a.jobs) as r
          window w as (order by r.flow_number rows unbounded preceding)) as f;
  cached_serve.found := chosen.lines;
  return next;
  return query
  select null::bigint[], chosen.groups[f.ordinality], chosen.priorities[f.ordinality], chosen.numbers[f.ordinality], chosen.orders[f.ordinality],
         f.claim_slot, f.batch_id, f.place, f.job_id, f.run_lease, f.attempt, f.max_attempts, f.run_at, f.created_at, f.traits, f.kind, f.args, f.payload
    from {schema}.cached_serve_parked($1, chosen.groups, chosen.priorities, chosen.numbers, $7, $8, $9, $10) with ordinality as f
   where f.job_id is not null;
end
{quote};

-- The script of `awa grants worker` names it. A worker of v063 that finds it undefined claims step by step for five minutes.
create or replace function {schema}.claim_within_limit(
  queue text, window_seen text, frontier bigint, positions bigint[], xids bigint[], page bigint, max_bytes bigint, max_rows bigint,
  only_slot int, only_generation bigint, only_strays bigint, deadline_us bigint, worker bigint, closed bigint[], unused bigint[],
  unused_at timestamptz[], checks_all boolean)
returns table (
  claim_slot int, batch_id bigint, place bigint, job_id bigint, run_lease bigint, attempt smallint, max_attempts smallint,
  run_at timestamptz, created_at timestamptz, traits int, kind text, args text, payload text,
  seen text, "position" bigint, asked boolean, open_segment bigint, strays bigint, left_from bigint, attempted_at timestamptz,
  due_in bigint, is_slack boolean, is_at_rest boolean, is_far_below_limit boolean, has_chores boolean)
language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set enable_bitmapscan = off
set plan_cache_mode = force_generic_plan
as {quote}
begin
  raise exception 'this schema no longer decides limited claims; upgrade the worker' using errcode = '42883';
end
{quote};

-- Programs of v063 call these two before they use a feature that workers of v044 would mishandle.
create or replace function {schema}.activate() returns void
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
as {quote}begin end{quote};

create or replace function {schema}.chained_activate() returns table (nothing boolean)
language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off
as {quote}begin end{quote};

-- The script of `awa grants worker` names these three, and would fail without them.
create or replace function {schema}.activation_blockers() returns table (feature text, uses bigint)
language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off
as {quote}begin end{quote};

create or replace function {schema}.older_protocol() returns smallint
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
as {quote}begin return 1; end{quote};

create or replace function {schema}.deactivate(out was_activated boolean, out features text[], out uses bigint[])
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp set lock_timeout = '250ms'
as {quote}
begin
  raise exception 'this schema admits no programs older than v063, so it cannot be prepared for them' using errcode = '55000';
end
{quote};
