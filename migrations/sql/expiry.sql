-- Jobs that expire (docs/guide/limit.md). Part of functions.sql, whose rules apply.

-- Validates an expiry, and returns its members of the payload, as awa/src/job/expiry.rs writes them.
create or replace function {schema}.expiry_of(expires_in interval, run_at timestamptz) returns jsonb
language plpgsql stable
set search_path = pg_catalog, pg_temp
as {quote}
declare
  span_us constant numeric := trunc(extract(epoch from expires_in) * 1000000);
begin
  if span_us not between {DEADLINE_MIN_US} and {DELAY_MAX_US} then
    raise exception 'expires_in is %; it must lie between a millisecond and a century', expires_in using errcode = '22023';
  end if;
  return jsonb_strip_nulls(jsonb_build_object(
    'expires_in_us', span_us,
    'expires_at_us', case when run_at > now() and isfinite(run_at) then trunc(extract(epoch from run_at) * 1000000) + span_us end));
end
{quote};

-- The signatures of enqueue_job and check_job are frozen, so the expiry reaches check_job in a setting.
create or replace function {schema}.enqueue_expiring(
  expires_in   interval,
  queue        text,
  kind         text,
  args         jsonb default '{}',
  key          text default null,
  until        text default null,
  period       interval default null,
  deadline     interval default null,
  priority     int default {PRIORITY_DEFAULT},
  run_at       timestamptz default null,
  max_attempts int default {ATTEMPTS_DEFAULT},
  shard        int default 0,
  metadata     jsonb default null,
  tags         text[] default null,
  token        text default null,
  out job_id   bigint,
  out outcome  text
)
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
declare
  enqueued record;
begin
  if expires_in is not null then
    if until in ('started', 'in_turn') then
      raise exception 'a job that holds its key until it has started, or in turn, cannot expire: it would take the work of newer jobs with it'
        using errcode = '22023';
    end if;
    perform set_config('awa.expiry', {schema}.expiry_of(expires_in, run_at)::text, true);
  end if;
  enqueued := {schema}.enqueue_job(queue, kind, args, key, until, period, deadline, priority, run_at, max_attempts, shard, metadata, tags, token);
  if expires_in is not null then
    perform set_config('awa.expiry', '', true);
  end if;
  job_id := enqueued.job_id;
  outcome := enqueued.outcome;
end
{quote};
comment on function {schema}.enqueue_expiring(
  interval, text, text, jsonb, text, text, interval, interval, int, timestamptz, int, int, jsonb, text[], text
) is
  'Like enqueue_job, for a job that is cancelled instead of started once it has been due for expires_in. With null, it never expires.';
