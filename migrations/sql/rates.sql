-- Named rates (docs/internals/limits.md). Part of functions.sql, whose rules apply. They check what core/src/rates.rs checks.
--
-- A rate's row in named_rates is the lock for its bucket. The planner settings make a lookup read the newest revision first.
-- Under an older snapshot, calls for unrelated rates would abort each other, so the public functions need READ COMMITTED.

-- Under the rate's lock, deletes its bucket and returns the next revision, drained until now. A new rate's bucket is empty.
create or replace function {schema}.drain_bucket(
  name text, rate int, out revision bigint, out read_at timestamptz, out level numeric, out hold_us bigint, out held_cost int)
language plpgsql volatile
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set enable_sort = off
as {quote}
#variable_conflict use_variable
declare
  stored     record;
  elapsed_us bigint;
begin
  delete from {schema}.rate_buckets b
   where b.ctid = (select o.ctid from {schema}.rate_buckets o where o.name = name order by o.revision desc limit 1)
  returning b.* into stored;
  read_at := clock_timestamp();
  -- The first revision exceeds those that a removed rate of this name has left in the index.
  revision := coalesce(stored.revision + 1, extract(epoch from read_at) * 1000000);
  -- A clock that was set back drains nothing, and continues from its new reading.
  elapsed_us := greatest((extract(epoch from read_at) - extract(epoch from stored.read_at)) * 1000000, 0);
  level := greatest(stored.level - elapsed_us::numeric * rate, 0);
  hold_us := greatest(stored.hold_us - elapsed_us, 0);
  held_cost := case when hold_us > 0 then stored.held_cost else 0 end;
end
{quote};

create or replace function {schema}.set_rate(name text, rate int, per interval default null, burst int default null) returns void
language plpgsql volatile
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as {quote}
#variable_conflict use_variable
declare
  checked  record;
  wrong    text;
  previous record;
  bucket   record;
  excess   numeric;
  size     numeric;
begin
  if current_setting('transaction_isolation') not in ('read committed', 'read uncommitted') then
    raise exception 'setting a rate needs a read committed transaction, and this one is %',
      current_setting('transaction_isolation') using errcode = '25001';
  end if;
  select * into checked from {schema}.checked_limit('', null, rate, per, burst);
  size := checked.max_burst::numeric * checked.period_us;
  wrong := case
    when name is null then 'name must not be null'
    when octet_length(name) not between 1 and {NAME_BYTES_MAX} or name ~ '[[:cntrl:]]' then
      'name must have 1 to {NAME_BYTES_MAX} bytes, and no control characters'
    when rate is null then 'rate must not be null'
    when size > rate::numeric * {PERIOD_MAX_US} then 'the rate must refill its burst within 366 days'
  end;
  if wrong is not null then
    raise exception '%', wrong using errcode = '22023';
  end if;
  -- Takes the lock, and returns the rate that applied until now.
  insert into {schema}.named_rates as r values (name, rate, checked.period_us, checked.max_burst)
      on conflict on constraint named_rates_pkey do update set rate = r.rate
  returning r.* into previous;
  select * into bucket from {schema}.drain_bucket(name, previous.rate);
  if (previous.rate, previous.period_us, previous.burst) <> (rate, checked.period_us, checked.max_burst) then
    update {schema}.named_rates r set rate = rate, period_us = checked.period_us, burst = checked.max_burst where r.name = name;
    excess := bucket.level - previous.burst::numeric * previous.period_us;
    if excess > 0 then
      -- Calls are waiting for times that they have reserved, so the new rate begins after the last of them.
      bucket.level := size + div(excess + previous.rate - 1, previous.rate) * rate;
    else
      bucket.level := least(size, div(bucket.level * checked.period_us + previous.period_us - 1, previous.period_us));
    end if;
    bucket.hold_us := 0;
    bucket.held_cost := 0;
  end if;
  insert into {schema}.rate_buckets values (bucket.revision, bucket.read_at, bucket.level, bucket.hold_us, bucket.held_cost, name);
end
{quote};
comment on function {schema}.set_rate(text, int, interval, int) is
  'Creates or replaces a named rate: a cost of `rate` per `per`, by default a second.';

create or replace function {schema}.remove_rate(name text) returns boolean
language plpgsql volatile
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as {quote}
#variable_conflict use_variable
begin
  if current_setting('transaction_isolation') not in ('read committed', 'read uncommitted') then
    raise exception 'removing a rate needs a read committed transaction, and this one is %',
      current_setting('transaction_isolation') using errcode = '25001';
  end if;
  if name is null then
    raise exception 'name must not be null' using errcode = '22023';
  end if;
  delete from {schema}.named_rates r where r.name = name;
  if not found then
    perform {schema}.await_standby();
    return false;
  end if;
  delete from {schema}.rate_buckets b where b.name = name;
  return true;
end
{quote};
comment on function {schema}.remove_rate(text) is 'Removes a named rate and its declaration. False if there was none.';

-- The outcome is reserved, declined, unknown or above_burst. `wait_us` is the time until a reserved call may start, or until a
-- declined call should come back.
create or replace function {schema}.reserve_rate(
  name text, cost bigint, max_wait_us bigint, out outcome text, out wait_us bigint, out burst int)
language plpgsql volatile
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as {quote}
#variable_conflict use_variable
declare
  named   record;
  bucket  record;
  room    numeric;
  own     numeric;
  line_us bigint;
begin
  select r.rate, r.period_us::numeric, r.burst into named from {schema}.named_rates r where r.name = name for no key update;
  burst := named.burst;
  if not found then
    outcome := 'unknown';
    return;
  elsif cost > burst then
    outcome := 'above_burst';
    return;
  end if;
  select * into bucket from {schema}.drain_bucket(name, named.rate);
  room := burst * named.period_us - bucket.level;
  own := cost * named.period_us;
  if cost < bucket.held_cost then
    -- A cheaper call gets only what the held call leaves, and never waits ahead of it.
    room := room - bucket.held_cost * named.period_us;
    wait_us := least(div(greatest(own - room, 0) + named.rate - 1, named.rate), bucket.hold_us);
    outcome := case when wait_us = 0 then 'reserved' else 'declined' end;
  else
    line_us := div(greatest(-room, 0) + named.rate - 1, named.rate);
    wait_us := div(greatest(own - room, 0) + named.rate - 1, named.rate);
    if line_us * 2 > max_wait_us then
      -- The line is full for every cost alike.
      outcome := 'declined';
    elsif wait_us <= max_wait_us then
      outcome := 'reserved';
      -- The hold's time still runs out before the next hold begins, which gives cheaper calls their turn.
      bucket.held_cost := 0;
    else
      outcome := 'declined';
      if bucket.hold_us = 0 then
        bucket.held_cost := cost;
        bucket.hold_us := wait_us + {RATE_HOLD_US};
      end if;
    end if;
  end if;
  if outcome = 'reserved' then
    bucket.level := bucket.level + own;
  end if;
  insert into {schema}.rate_buckets values (bucket.revision, bucket.read_at, bucket.level, bucket.hold_us, bucket.held_cost, name);
end
{quote};

create or replace function {schema}.take_rate(
  name text, cost bigint default 1, max_wait interval default {RATE_WAIT_MAX_US} * interval '1 microsecond',
  out is_taken boolean, out wait interval)
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
declare
  max_wait_us constant numeric := extract(epoch from max_wait) * 1000000;
  taken       record;
  wrong       text := case
    when num_nulls(name, cost, max_wait) > 0 then 'name, cost and max_wait must not be null'
    when cost < 0 then format('cost is %s; it must not be negative', cost)
    when max_wait_us not between 0 and {PERIOD_MAX_US} then format('max_wait is %s; it must lie between zero and 366 days', max_wait)
  end;
begin
  if current_setting('transaction_isolation') not in ('read committed', 'read uncommitted') then
    raise exception 'taking a rate needs a read committed transaction, and this one is %',
      current_setting('transaction_isolation') using errcode = '25001';
  end if;
  if wrong is null then
    select * into taken from {schema}.reserve_rate(name, cost, max_wait_us::bigint);
    wrong := case taken.outcome
      when 'unknown' then format('rate "%s" is not declared in this schema: run `awa rate set`, or call Client::declare_rate', name)
      when 'above_burst' then
        format('a cost of %s exceeds the burst of rate "%s", which is %s: raise the burst, or split the call', cost, name, taken.burst)
    end;
  end if;
  if wrong is not null then
    raise exception '%', wrong using errcode = '22023';
  end if;
  is_taken := taken.outcome = 'reserved';
  wait := taken.wait_us * interval '1 microsecond';
end
{quote};
comment on function {schema}.take_rate(text, bigint, interval) is
  'Takes a cost from a named rate. Commit, and sleep for `wait`. Then make the call if is_taken, and otherwise try again.';
