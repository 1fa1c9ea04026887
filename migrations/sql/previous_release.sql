-- Functions that only programs of v063 call. They keep those programs running during a deploy, so the release after v064 drops them.
-- Part of functions.sql, whose rules apply.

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
