-- Functions and views of the newest version, whatever the version before. `awa migrate` runs this file where an older
-- version is installed, or where the schema was renamed since.
--
-- To change something: edit it here, raise `FUNCTIONS` in src/lib.rs, and add the new checksum to functions.sha256.
-- Arguments, results and columns stay as they are, and new columns come last: so grants and users' own views survive.
--
-- src/functions.rs fills in the capitalised words in braces: bounds from core/src/limits.rs, and the statements in generated/.
--
-- Clients may be executing a function while it is replaced. A statement binds the function's language, privileges,
-- strictness and settings once (`fmgr_info`), but PL/pgSQL checks for a new body on every call (`plpgsql_compile`). So the
-- rest of that statement runs the new body with the old properties. They are recorded in functions.frozen and must not
-- change: to get other ones, add a function and call it from the old one.

-- A cached plan must not depend on statistics from a time when a table was empty, so functions that read jobs or keys disable
-- sequential scans. Where their settings are frozen, they do so in the body and restore the caller's value.

-- Each search path names pg_temp last. Otherwise the caller's temporary schema would come first for type names.

-- Records which functions exist already, because their privileges are the owner's to decide.
do {quote}
begin
  perform pg_catalog.set_config('awa.existing_functions', array(
    select p.oid from pg_catalog.pg_proc p
     where p.pronamespace = pg_catalog.to_regnamespace(pg_catalog.quote_ident({schema_name})))::text, true);
end
{quote};

-- Its source says the version, and for which schema the functions were made.
create or replace function {schema}.functions_version() returns int
language sql immutable
as {quote}{functions_source}{quote};
comment on function {schema}.functions_version() is 'The version of the functions and views in this schema.';

-- Puts arrays one behind another.
create or replace aggregate {schema}.concat(anycompatiblearray) (
  sfunc = pg_catalog.array_cat, stype = anycompatiblearray
);

-- Tells claims which segment is open, and that the ring has turned, at once and not at COMMIT. The sequences are their
-- owner's, not those of the role that rotates.
create or replace function {schema}.tell_rotation() returns trigger
language plpgsql security definer
set search_path = pg_catalog, pg_temp
as {quote}
begin
  perform setval({open_segment_seq}, new.generation * 1024 + new.current_slot), nextval({strays_seq});
  return null;
end
{quote};

-- Deletes the summaries of a slot whose compact successes are changed or moved, also by a program that doesn't know
-- summaries. The argument is the slot; without it, any slot may have changed.
create or replace function {schema}.forget_summaries() returns trigger
language plpgsql security definer
set search_path = pg_catalog, pg_temp
as {quote}
begin
  delete from {schema}.completion_summaries m where tg_nargs = 0 or m.ready_slot = tg_argv[0]::int;
  return null;
end
{quote};
do {quote}
declare
  part record;
begin
  for part in
    select p.relid, case when p.isleaf then pg_catalog.substring(c.relname, '[0-9]+$') end as slot
      from pg_catalog.pg_partition_tree(pg_catalog.format('%I.receipt_completion_batches', {schema_name})::pg_catalog.regclass) as p
      join pg_catalog.pg_class c on c.oid = p.relid
     where not exists (select from pg_catalog.pg_trigger t where t.tgrelid = p.relid and t.tgname = 'forget_summaries')
     order by p.level, c.oid
  loop
    execute pg_catalog.format('create trigger forget_summaries after update or delete on %s execute function %I.forget_summaries(%s)',
                              part.relid, {schema_name}, part.slot);
    execute pg_catalog.format('alter table only %s enable always trigger forget_summaries', part.relid);
  end loop;
end
{quote};

-- Identifies the server's history (docs/VISIBILITY.md, section 9). The result changes whenever committed transactions may
-- have been undone. It is NULL on a standby and without a marker; `creates` adds a missing marker.
create or replace function {schema}.history_id(creates boolean) returns bigint
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
declare
  markers text;
  homes   text;
begin
  -- A standby rejects any statement that names an unlogged table.
  if pg_is_in_recovery() then
    return null;
  end if;
  if history_id.creates then
    -- A marker that was made logged would survive a crash. SET LOGGED changes its file, so workers come here after it.
    if (select c.relpersistence from pg_class c
         where c.oid = to_regclass(format('%I.history_marker', {schema_name}))) <> 'u' then
      return null;
    end if;
    insert into {schema}.history_marker select where not exists (select from {schema}.history_marker);
  end if;
  -- A restore writes rows in another transaction and another file; a file's path includes the database's OID. A dump may lack
  -- the marker, and a partial restore may truncate only other tables.
  select string_agg(concat_ws(' ', m.value, m.xmin, pg_relation_filepath(m.tableoid)), ' ' order by m.ctid) into markers
    from {schema}.history_marker m;
  select string_agg(concat_ws(' ', h.xmin, pg_relation_filepath(h.tableoid)), ' ' order by h.ctid) into homes
    from {schema}.schema_home h;
  if markers is null then
    return null;
  end if;
  return ('x' || left(encode(sha256(convert_to(
    concat_ws(';', extract(epoch from pg_postmaster_start_time()), markers, homes,
              pg_relation_filepath(to_regclass(format('%I.queue_lanes', {schema_name})))), 'UTF8')), 'hex'), 16))::bit(64)::bigint;
end
{quote};

-- Rolls back a claim whose window belongs to another history, or that a pooler has delivered after its expiry. NULL skips a check.
create or replace function {schema}.confirm_claim(history bigint, expires timestamptz) returns table (now timestamptz)
language plpgsql volatile rows 1
set search_path = pg_catalog, pg_temp
as {quote}
begin
  if confirm_claim.history is not null and {schema}.history_id(false) is distinct from confirm_claim.history then
    raise exception 'the server has restarted or been restored; the worker will claim again' using errcode = '40001';
  end if;
  now := clock_timestamp();
  if now > confirm_claim.expires then
    raise exception 'the claim has expired; the worker will claim again' using errcode = '40001';
  end if;
  return next;
end
{quote};

-- Why no claim can take a job, by what a claim reads and counts of it; NULL if one can. A row that was inserted by hand may
-- have anything in it, and a text beyond 1 GB can't be told from others before it is unpacked.
create or replace function {schema}.claim_error(attempt smallint, run_lease bigint, args jsonb, payload jsonb) returns text
language plpgsql stable
set search_path = pg_catalog, pg_temp
as {quote}
declare
  bytes bigint;
begin
  perform (claim_error.attempt + 1)::smallint, claim_error.run_lease + 1;
  bytes := octet_length(claim_error.args::text);
  if bytes > {STORED_BYTES_MAX} then
    return format('the job can''t be claimed: args is %s bytes long; at most {STORED_BYTES_MAX} can be read', bytes);
  end if;
  bytes := octet_length(claim_error.payload::text);
  if bytes > {STORED_BYTES_MAX} then
    return format('the job can''t be claimed: metadata is %s bytes long; at most {STORED_BYTES_MAX} can be read', bytes);
  end if;
  return null;
exception when data_exception or program_limit_exceeded then
  return format('the job can''t be claimed: %s', sqlerrm);
end
{quote};

-- When the current period is over, on the database's clock. Periods of this length, in microseconds, begin in 1970; NULL is for
-- ever.
create or replace function {schema}.end_of_period(length bigint) returns timestamptz
language sql volatile
set search_path = pg_catalog, pg_temp
as {quote}
  select case when length is null then 'infinity'::timestamptz
              else to_timestamp((div((extract(epoch from clock_timestamp()) * 1000000)::numeric, length) + 1) * length / 1000000)
         end
{quote};

-- Whether a job still holds the unique key that it took until 'started', 'turn' or 'done'. It follows the job from position to
-- position with small statements: with a slot in a variable, the executor opens one partition. It inherits the privileges and planner
-- settings of key_holders.
--
-- Each statement has its own snapshot. That is safe because a position stays spent, an attempt stays closed, the tables that were
-- read stay locked against prunes, and a job reaches its next place in the transaction that takes it from the last.
create or replace function {schema}.still_holds(job bigint, lane bigint, until text, turn_receipt bigint) returns boolean
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
#variable_conflict use_variable
declare
  open_slot constant int := (select s.current_slot from {schema}.queue_ring_state s);
  place     record;
  claim     bigint;
  attempt   record;
begin
  -- The job's first position is its id, and is usually in the open slot.
  select r.ready_slot, r.lane_id, r.lane_seq into place
    from {schema}.ready_entries r
   where r.ready_slot = open_slot and r.lane_id = lane and r.lane_seq = job and r.moved_job_id is null;
  if not found then
    perform from {deferred_by_id} where d.job_id between job and job order by d.job_id limit 1;
    if found then
      return true;
    end if;
    select r.ready_slot, r.lane_id, r.lane_seq into place
      from {schema}.ready_entries r
     where r.lane_id = lane and r.lane_seq = job and r.moved_job_id is null;
  end if;
  loop
    if place.lane_seq is not null then
      select e.batch_id into claim
        from {schema}.ready_claim_attempt_batches e
       where e.ready_slot = place.ready_slot and e.lane_id = place.lane_id
         and e.last_seq >= place.lane_seq and e.first_seq <= place.lane_seq and e.ranges @> place.lane_seq
       order by e.last_seq
       limit 1;
      if not found then
        return true;
      end if;
    end if;
    if place.lane_seq is not null and until <> 'started' then
      -- The evidence names the claim that took the position, or a later claim.
      select b.claim_slot, b.batch_id + array_position(b.lane_seqs, place.lane_seq) - 1 as receipt_id into attempt
        from {schema}.lease_claim_batches b
       where b.batch_id = claim and place.lane_seq = any (b.lane_seqs);
      if not found then
        select b.claim_slot, b.batch_id + array_position(b.lane_seqs, place.lane_seq) - 1 as receipt_id into attempt
          from {schema}.lease_claim_batches b
         where b.batch_id < claim and b.lane_id = place.lane_id and place.lane_seq = any (b.lane_seqs)
         union all
        select c.claim_slot, c.receipt_id from {schema}.lease_claims c where c.lane_id = place.lane_id and c.lane_seq = place.lane_seq;
      end if;
      claim := attempt.receipt_id - attempt.receipt_id % {CLAIM_ROWS_MAX};
      if found
         and not exists (select from {schema}.lease_claim_closure_batches x
                          where x.claim_slot = attempt.claim_slot and x.batch_id = claim and x.receipts @> attempt.receipt_id)
         and not exists (select from {schema}.lease_claim_closures x
                          where x.claim_slot = attempt.claim_slot and x.batch_id = claim and x.receipt_id = attempt.receipt_id) then
        return until = 'done' or attempt.receipt_id is distinct from turn_receipt;
      end if;
    end if;
    -- One snapshot for both tables, because jobs move between them in both directions. A deferred job has no position.
    select r.ready_slot, r.lane_id, r.lane_seq into place
      from {schema}.ready_entries r
     where r.moved_job_id = job and (r.lane_seq <= place.lane_seq) is not true
     union all
    (select null, null, null from {deferred_by_id} where d.job_id between job and job order by d.job_id limit 1)
     order by lane_seq desc nulls first;
    if place.lane_seq is null then
      return found;
    end if;
  end loop;
end
{quote};

-- Those of the unique keys that a job holds, so that no other job gets them. With `asked` = 'runs', also the job that runs and has
-- given its key free, and the rows of the keys' periods; with 'again', also one that has ended and may hold its key again, because it can be retried.
-- Producers may read no jobs, so this runs with the rights of its owner, and tells only which job has a key that they know.
--
-- Its tables are locked in a subtransaction that is rolled back: otherwise a caller's transaction that stays open would
-- keep every slot of the rings from being emptied. They are locked before the one statement that looks has its snapshot, so
-- a job that moves meanwhile is seen in one place. OFFSET keeps probes by an index from becoming reads of whole tables.
--
-- That statement opens every partition, which costs more than an enqueue, so a producer's single key goes to still_holds instead.
create or replace function {schema}.key_holders(keys bytea[], asked text default 'held')
returns table (key bytea, job_id bigint)
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp set jit = off set max_parallel_workers_per_gather = 0
set enable_seqscan = off set plan_cache_mode = force_generic_plan
as {quote}
#variable_conflict use_column
declare
  is_single constant boolean := cardinality(keys) = 1 and asked = 'held';
  known     record;
begin
  if asked = 'runs' then
    keys := array(
      select k.key
        from unnest(key_holders.keys) as u (key)
       cross join lateral (select k.key from {schema}.job_keys k
                            where k.key between substring(u.key for 16) and substring(u.key for 16) || decode(repeat('ff', 16), 'hex')
                              and (k.key = u.key or k.jobs is null)
                           offset 0) as k);
  end if;
  select k.key, k.job_id, k.lane_id, k.until, k.free_at, k.turn_receipt into known
    from {schema}.job_keys k
   where k.key = any (key_holders.keys) and k.job_id is not null;
  if not found then
    return;
  end if;
  if is_single and known.until in ('time', 'newest') then
    return query select known.key, known.job_id where known.free_at > clock_timestamp() or {schema}.is_period_row(known.key, known.free_at);
    return;
  end if;
  begin
    if is_single then
      if not {schema}.still_holds(known.job_id, known.lane_id, known.until, known.turn_receipt) then
        raise exception using errcode = 'AWA01', message = 'releases the locks';
      end if;
      -- If the key has changed meanwhile, the statement below decides.
      return query
        select k.key, k.job_id
          from {schema}.job_keys k
         where k.key = known.key and k.job_id = known.job_id and k.until = known.until
           and k.turn_receipt is not distinct from known.turn_receipt;
      if found then
        raise exception using errcode = 'AWA01', message = 'releases the locks';
      end if;
    end if;
    return query
    with found as materialized (
      select k.*, r.ready_slot, r.lane_id as at_lane, r.lane_seq, e.is_spent, e.batch_id, a.claim_slot, a.receipt_id
        from unnest(key_holders.keys) as u (key)
       cross join lateral (select k.* from {schema}.job_keys k where k.key = u.key and k.job_id is not null offset 0) as k
        -- The job's newest position: its first one, which is its id, or one that it moved to.
        left join lateral (
          select r.*
            from (select r.ready_slot, r.lane_id, r.lane_seq
                    from {schema}.ready_entries r
                   where r.lane_id = k.lane_id and r.lane_seq = k.job_id and r.moved_job_id is null
                   union all
                  select r.ready_slot, r.lane_id, r.lane_seq
                    from {schema}.ready_entries r
                   where r.moved_job_id = k.job_id) as r
           order by r.lane_seq desc
           limit 1) as r on k.free_at is null
        -- A claim that covers the position: the one that took it, or a later one.
        left join lateral (
          select true as is_spent, e.batch_id
            from {schema}.ready_claim_attempt_batches e
           where e.ready_slot = r.ready_slot and e.lane_id = r.lane_id
             and e.last_seq >= r.lane_seq and e.first_seq <= r.lane_seq and e.ranges @> r.lane_seq
           order by e.last_seq
           limit 1) as e on true
        left join lateral (
          select b.claim_slot, b.batch_id + array_position(b.lane_seqs, r.lane_seq) - 1 as receipt_id
            from {schema}.lease_claim_batches b
           where b.batch_id = e.batch_id and array_position(b.lane_seqs, r.lane_seq) is not null
          offset 0) as a on true
    ),
    -- Claims of a lane are numbered in their order: where a later one was found, the one that took the position has a lower
    -- number. Of those that are retained, few have attempts that are still open.
    older as materialized (
      select b.*
        from {schema}.lease_claim_batches b
       where b.batch_id < (select max(f.batch_id) from found f where f.receipt_id is null)
         and not exists (select from {schema}.lease_claim_closure_batches x
                          where x.claim_slot = b.claim_slot and x.batch_id = b.batch_id
                            and x.receipts @> int8range(b.batch_id, b.batch_id + b.n)
                         offset 0)
    ),
    attempts as materialized (
      select f.key, f.claim_slot, f.receipt_id from found f where f.receipt_id is not null
       union all
      select f.key, o.claim_slot, o.batch_id + array_position(o.lane_seqs, f.lane_seq) - 1
        from found f
        join older o on o.ready_slot = f.ready_slot and o.lane_id = f.at_lane and o.batch_id < f.batch_id
       where f.receipt_id is null and array_position(o.lane_seqs, f.lane_seq) is not null
       union all
      select f.key, c.claim_slot, c.receipt_id
        from found f
        join {schema}.lease_claims c on c.lane_id = f.at_lane and c.lane_seq = f.lane_seq
       where f.receipt_id is null and f.is_spent
    ),
    running as materialized (
      select a.key, a.receipt_id
        from attempts a
       where not exists (select from {schema}.lease_claim_closure_batches x
                          where x.claim_slot = a.claim_slot and x.batch_id = a.receipt_id - a.receipt_id % {CLAIM_ROWS_MAX}
                            and x.receipts @> a.receipt_id
                         offset 0)
         and not exists (select from {schema}.lease_claim_closures x
                          where x.claim_slot = a.claim_slot and x.batch_id = a.receipt_id - a.receipt_id % {CLAIM_ROWS_MAX}
                            and x.receipt_id = a.receipt_id
                         offset 0)
    )
    select f.key, f.job_id
      from found f
     where case
             when f.free_at is not null then f.free_at > clock_timestamp()
                                             or key_holders.asked = 'held' and {schema}.is_period_row(f.key, f.free_at)
             when f.until = 'newest' and key_holders.asked = 'held' then false
             when (select true from {deferred_by_id}
                    where d.job_id between f.job_id and f.job_id order by d.job_id limit 1) then true
             when f.lane_seq is not null and f.is_spent is null then true
             when f.until = 'started' and key_holders.asked = 'held' then false
             -- Until it has taken its turn: a job that is claimed before that goes back.
             when f.until = 'turn' and key_holders.asked = 'held' then
               exists (select from running r where r.key = f.key and r.receipt_id is distinct from f.turn_receipt)
             when f.key in (select r.key from running r) then true
             -- As a condition on the slot, this spares the other callers from opening the partitions.
             else exists (select from {schema}.done_entries d
                           where d.ready_slot >= case when key_holders.asked = 'again' then 0 end
                             and d.job_id = f.job_id and d.state <> 'completed'
                          offset 0)
           end
     order by f.key;
    raise exception using errcode = 'AWA01', message = 'releases the locks';
  exception when sqlstate 'AWA01' then
    null;
  end;
end
{quote};

{period_functions}

-- Inserts the keys that have no row, except those that an open transaction has inserted. With a lane, the single key gets a new
-- job id. It inherits the privileges and planner settings of its caller.
--
-- Only a lock timeout reveals an uncommitted row, and only a subtransaction survives a timeout. Even so short a wait could complete
-- a deadlock, so a transaction announces its first 32 keys with advisory locks. More of them could fill the lock table.
create or replace function {schema}.try_insert_keys(keys bytea[], lane bigint, until text, out created bytea[], out job bigint)
language plpgsql volatile
set search_path = pg_catalog, pg_temp set lock_timeout = '5s'
as {quote}
#variable_conflict use_variable
declare
  missing   bytea[] := array(select u.key from unnest(keys) as u (key)
                              where not exists (select from {schema}.job_keys k where k.key = u.key offset 0));
  announced int := coalesce(nullif(current_setting('awa.announced_keys', true), ''), '0')::int + cardinality(missing);
  size      int := cardinality(missing);
  timeouts  int := 0;
  inserted  bytea[];
  unused    text;
begin
  -- As in the default of lane_seq, the transaction gets its id before the position.
  if size > 0 and lane is not null and pg_current_xact_id() is not null then
    job := nextval({position_seq});
  end if;
  if size > 0 and announced <= 32 then
    missing := array(select u.key from unnest(missing) as u (key)
                      where pg_try_advisory_xact_lock(hashtextextended({schema_name} || encode(u.key, 'hex'), 0)));
    unused := set_config('awa.announced_keys', (announced - size + cardinality(missing))::text, true);
  end if;
  -- Halves the chunk until it has found the busy key. If there are too many of them, the rest counts as busy too.
  while cardinality(missing) > 0 and timeouts < 100 loop
    begin
      unused := set_config('lock_timeout', '1ms', true);
      with chunk as (
        insert into {schema}.job_keys as k (key, job_id, lane_id, until)
        select unnest(missing[:size]), job, lane, until
            on conflict do nothing
        returning k.key
      )
      select array_agg(c.key) into inserted from chunk c;
      -- A timeout that fires late is raised here, before any variable counts the chunk as inserted.
      unused := set_config('lock_timeout', '5s', true);
      created := created || inserted;
      missing := missing[size + 1:];
      size := 2 * size;
    exception when lock_not_available then
      timeouts := timeouts + 1;
      if size = 1 then
        missing := missing[2:];
      end if;
      size := (size + 1) / 2;
    end;
  end loop;
  job := case when created is not null then job end;
end
{quote};

-- Whether a job was never claimed, and is due so much later than `due` that it cannot stand in for a job that is due then. The times that
-- mark dependent and parked jobs don't count. It inherits the privileges and planner settings of lock_keys_for.
create or replace function {schema}.is_due_after(job bigint, due timestamptz) returns boolean
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
begin
  return (select d.run_lease = 0 and d.run_at > due + interval '{KEY_YIELDS_AFTER_MS} ms' and d.run_at < '{RUN_AT_MAX}'
            from {deferred_by_id} where d.job_id between job and job order by d.job_id limit 1) is true;
end
{quote};

-- Where this transaction last wrote a 'newest' key, or NULL. Each job of such a key adds a row version that nothing can remove before
-- the commit, and a lookup by the index visits them all. So hold_newest_key notes the last version in the local setting
-- awa.key_rows, as `;NAME=(block,item)`. A note is only a hint: callers must check the row's key.
create or replace function {schema}.noted_key_row(key bytea, out name text, out place tid)
language plpgsql stable
set search_path = pg_catalog, pg_temp
as {quote}
begin
  name := ';' || hashtextextended({schema_name} || encode(key, 'hex'), 0) || '=';
  place := nullif(split_part(split_part(current_setting('awa.key_rows', true), name, 2), ';', 1), '');
end
{quote};

-- Finds the jobs that hold unique keys, and locks the other keys until the transaction ends. Each statement has its own snapshot,
-- so holders are looked up again after locking. Only try_insert_keys keeps subtransactions: PostgreSQL caches just 64 of their ids.
--
-- With `shares`, a key that coalesces jobs ('started' or 'turn') is share-locked even if it is held. Its waiting job then cannot
-- start before this transaction ends (see await_producers). FOR KEY SHARE does not block other producers.
--
-- A negative `wait_ms` is for callers that can store a spare job. The function then polls
-- for keys instead of blocking. For a key that stays busy it tries the twin, whose first byte has its lowest bit flipped, and which a
-- spare can hold. Two local settings tell hold_keys the result: awa.twinned lists the keys that stayed busy, and awa.spares those
-- whose twins did too, with the transaction's recent spares. A transaction waits only once.
--
-- `due` has the run time of each new job whose key coalesces jobs, and NULL for the others. A holder or a spare that is due later yields:
-- its key counts as free, and it still runs. Its own row is not locked, because whatever happens to it, the new job is no loss.
create or replace function {schema}.lock_keys_for(keys bytea[], due timestamptz[], wait_ms bigint, shares boolean)
returns table (key bytea, job_id bigint)
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp set lock_timeout = 0 set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
as {quote}
#variable_conflict use_column
declare
  pending bytea[] := keys;
  seen    bigint[];
  shared  bytea[];
  safe    bytea[];
  unsafe  bytea[];
  held    bytea[];
  holders bigint[];
  free    record;
  unused  text := set_config('lock_timeout', abs(wait_ms)::text, true);
  polls   constant boolean := wait_ms < 0;
  busy    bytea[];
  began   timestamptz;
  slept   interval := '0';
  pause   interval;
  noted   text;
  spares  jsonb;
  may_yield constant boolean := array_remove(due, null) <> '{}';
  yielded   bytea[] := '{}';
  -- 1 once `pending` holds twins.
  flip    int := 0;
begin
  if current_setting('awa.twinned', true) <> '' then
    unused := set_config('awa.twinned', '', true);
  end if;
  -- A 'newest' key is always free. IS TRUE keeps the planner from using the index.
  if current_setting('awa.key_rows', true) <> '' then
    pending := array(
      select u.key
        from unnest(pending) as u (key), {schema}.noted_key_row(u.key) as noted
       where not exists (select from {schema}.job_keys k
                          where k.ctid = noted.place and (k.key = u.key) is true and k.until = 'newest'
                            for no key update skip locked));
    if cardinality(pending) = 0 then
      return;
    end if;
  end if;
  <<look>> loop
    if polls then
      pending := array(select unnest(pending) except select unnest(t.created) from {schema}.try_insert_keys(pending, null, 'done') as t);
      exit when cardinality(pending) = 0;
    -- Waits for uncommitted writers without locking their rows. The comments inside statements appear in the context of a lock timeout.
    elsif cardinality(pending) = 1 then
      -- A row without xmax has no writer to wait for, and skipping it saves preparing the table's constraints.
      insert /* waits for another transaction that enqueues the same unique key or token */
        into {schema}.job_keys (key)
      select pending[array_lower(pending, 1)]
       where not exists (select from {schema}.job_keys k where k.key = pending[array_lower(pending, 1)] and k.xmax = 0)
          on conflict (key) do nothing;
      exit when found;
    else
      with created as (
        /* waits for another transaction that enqueues the same unique key or token */
        insert into {schema}.job_keys (key)
        select u.key from unnest(pending) as u (key) order by u.key
            on conflict (key) do nothing
        returning key
      )
      select array(select unnest(pending) except select c.key from created c) into pending;
      exit when cardinality(pending) = 0;
    end if;
    -- Duplicates are frequent, so the condition spares them a call on a server without a synchronous standby.
    if current_setting('synchronous_standby_names') <> '' then
      perform {schema}.await_standby();
    end if;
    if lock_keys_for.shares and polls then
      shared := array(select k.key from {schema}.job_keys k
                       where k.key = any (pending) and k.until in ('started', 'turn') for key share skip locked);
    elsif lock_keys_for.shares then
      shared := array(select k.key from {schema}.job_keys k
                       where k.key = any (pending) and k.until in ('started', 'turn') for key share);
    end if;
    if cardinality(pending) = 1 then
      select array[k.job_id] into seen from {schema}.job_keys k where k.key = pending[array_lower(pending, 1)];
    else
      seen := array(select (select k.job_id from {schema}.job_keys k where k.key = u.key) from unnest(pending) as u (key));
    end if;
    -- This comes first, because a later holder that is cancelled in between would look like one that is due.
    if may_yield then
      yielded := array(
        select k.key
          from unnest(lock_keys_for.keys, lock_keys_for.due) as u (key, due)
         cross join lateral (select k.key, k.job_id from {schema}.job_keys k
                              where k.key = set_byte(u.key, 0, get_byte(u.key, 0) # flip) and k.until in ('started', 'turn')
                             offset 0) as k
         where {schema}.is_due_after(k.job_id, u.due));
    end if;
    if cardinality(pending) = 1 then
      select array[h.key], array[h.job_id] into held, holders from {schema}.key_holders(pending) as h;
    else
      select array_agg(h.key), array_agg(h.job_id) into held, holders from {schema}.key_holders(pending) as h;
    end if;
    if may_yield and (yielded <> '{}' or held is not null and holders <> seen) then
      -- A holder that is newer than `seen` has not been judged. Locking its key fails below, and the search starts over.
      select array_agg(u.key), array_agg(u.job_id) into held, holders
        from unnest(held, holders) as u (key, job_id)
       where u.key not in (select unnest(yielded)) and (u.job_id in (select unnest(seen))) is true;
    end if;
    if lock_keys_for.shares and held <> shared then
      -- Keys that were skipped, or began to coalesce after the share locks were taken. They get the exclusive lock instead.
      safe := shared || array(select k.key from {schema}.job_keys k where k.key = any (held) and k.until in ('done', 'time'));
      if held <> safe then
        unsafe := array(select unnest(held) except select unnest(safe));
        select array_agg(u.key), array_agg(u.job_id) into held, holders
          from unnest(held, holders) as u (key, job_id) where u.key <> all (unsafe);
      end if;
    end if;
    return query select set_byte(unnest(held), 0, get_byte(unnest(held), 0) # flip), unnest(holders);
    exit when cardinality(held) = cardinality(pending);
    select array_agg(u.key order by u.key), array_agg(u.job_id order by u.key) into pending, seen
      from unnest(pending, seen) as u (key, job_id) where u.key not in (select unnest(held));

    -- A producer that loses a race must not keep the key locked, or the other losers would queue behind its whole transaction. So a
    -- key is locked only if nobody has got to it first. Otherwise the wait is rolled back, and the search starts over.
    busy := null;
    for free in select * from unnest(pending, seen) as u (key, job_id) loop
      perform from {schema}.job_keys k
        where k.key = free.key and k.job_id is not distinct from free.job_id for no key update skip locked;
      continue when found;
      busy := busy || free.key;
      continue when polls;
      begin
        perform from {schema}.job_keys k
          /* waits for another transaction that enqueues the same unique key or token */
          where k.key = free.key for no key update;
        raise exception using errcode = 'AWA01', message = 'releases the lock';
      exception when sqlstate 'AWA01' then
        continue look;
      end;
    end loop;
    if busy is not null then
      pending := array(select unnest(pending) except select unnest(busy));
    end if;
    return query select set_byte(h.key, 0, get_byte(h.key, 0) # flip), h.job_id from {schema}.key_holders(pending) as h
                  where h.key not in (select unnest(yielded));
    exit when busy is null;

    began := coalesce(began, clock_timestamp());
    noted := nullif(current_setting('awa.spares', true), '');
    if flip = 0 and (noted is not null or greatest(slept, clock_timestamp() - began) >= interval '{KEY_SPARE_AFTER_MS} ms') then
      unused := set_config('awa.twinned', busy::text, true) || set_config('awa.spares', coalesce(noted, '{}'), true);
      flip := 1;
      pending := array(select set_byte(u.key, 0, get_byte(u.key, 0) # 1) from unnest(busy) as u (key));
      continue;
    elsif flip = 1 then
      busy := array(select set_byte(u.key, 0, get_byte(u.key, 0) # 1) from unnest(busy) as u (key));
      spares := (select jsonb_object_agg({schema_name} || encode(u.key, 'hex'), null::bigint) from unnest(busy) as u (key))
                || case when length(noted) < 8192 then noted else '{}' end::jsonb;
      spares := spares || (
        select coalesce(jsonb_object_agg(s.name, null::bigint), '{}')
          from unnest(lock_keys_for.keys, lock_keys_for.due) as u (key, due), textcat({schema_name}, encode(u.key, 'hex')) as s (name)
         where (u.key in (select unnest(busy))) is true and {schema}.is_due_after((spares ->> s.name)::bigint, u.due));
      unused := set_config('awa.spares', spares::text, true);
      return query
        select u.key, s.job::bigint
          from unnest(busy) as u (key), jsonb_extract_path_text(spares, {schema_name} || encode(u.key, 'hex')) as s (job)
         where s.job is not null;
      exit;
    end if;
    pause := least(slept + interval '1 ms', interval '20 ms');
    perform pg_sleep(extract(epoch from pause));
    slept := slept + pause;
    pending := busy;
  end loop;
end
{quote};

-- The same for keys whose holders never yield.
create or replace function {schema}.lock_keys(keys bytea[], wait_ms bigint, shares boolean)
returns table (key bytea, job_id bigint)
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp set lock_timeout = 0 set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
as {quote}
begin
  return query select h.key, h.job_id from {schema}.lock_keys_for(lock_keys.keys, null, lock_keys.wait_ms, lock_keys.shares) as h;
end
{quote};

create or replace function {schema}.take_keys(keys bytea[], wait_ms bigint) returns table (key bytea, job_id bigint)
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp set lock_timeout = 0
as {quote}
begin
  return query select h.key, h.job_id from {schema}.lock_keys_for(take_keys.keys, null, take_keys.wait_ms, true) as h;
end
{quote};

-- Waits until no open transaction relies on this job to see its changes (see lock_keys_for). Once a newer job has the key, that job waits
-- instead. It polls because new sharers overtake a blocked FOR UPDATE, and each of them restarts its lock timeout.
--
-- The holder of a 'started' key also waits for those who rely on its twin, because it may be the successor of their spare.
create or replace function {schema}.await_producers(key bytea, job bigint, wait_ms bigint) returns void
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
declare
  twin        constant bytea := set_byte(key, 0, get_byte(key, 0) # 1);
  awaits_twin boolean := true;
begin
  for poll in 0 .. await_producers.wait_ms / 5 loop
    if poll > 0 then
      perform pg_sleep(0.005);
    end if;
    awaits_twin := awaits_twin and exists (
      select from {schema}.job_keys t
       where t.key = twin
         and (t.job_id = job
              or t.until = 'started' and exists (select from {schema}.job_keys k where k.key = await_producers.key and k.job_id = job)));
    if awaits_twin then
      -- Keeping the lock would make the twin busy while this waits for the key.
      begin
        perform from {schema}.job_keys k where k.key = twin for update skip locked;
        awaits_twin := not found;
        raise exception using errcode = 'AWA01', message = 'releases the lock';
      exception when sqlstate 'AWA01' then
        continue when awaits_twin;
      end;
    end if;
    perform from {schema}.job_keys k where k.key = await_producers.key and k.job_id = await_producers.job for update skip locked;
    if found or not exists (select from {schema}.job_keys k where k.key = await_producers.key and k.job_id = await_producers.job) then
      return;
    end if;
  end loop;
  raise lock_not_available using message = 'a transaction that enqueued this job''s unique key is still open';
end
{quote};

-- Locks unique keys to the end of the transaction, for jobs of history that are to get them again. Returns those that are not free, with the
-- jobs that hold them, or without one if another transaction has locked them: it may be about to give them to a job.
--
-- It waits for nobody who has a key, but for those that are not in the table yet: an INSERT of the same one must end first. These waits take a
-- second in all, at most. First it waits for a prune, if there is one, which the retry would otherwise do with all keys locked.
create or replace function {schema}.retake_keys(keys bytea[]) returns table (key bytea, job_id bigint)
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
#variable_conflict use_column
declare
  patience constant text := current_setting('lock_timeout');
  until    constant timestamptz := clock_timestamp() + interval '1 s';
  locked   bytea[];
  busy     bytea[];
  one      bytea;
  newest   bytea[];
begin
  if cardinality(retake_keys.keys) = 0 then
    return;
  end if;
  -- An earlier enqueue of this transaction must not redirect hold_keys.
  perform set_config('awa.twinned', '', true);
  lock table {schema}.done_entries in row exclusive mode;
  locked := array(select k.key from {schema}.job_keys k where k.key = any (retake_keys.keys) order by k.key for no key update skip locked);
  busy := array(select k.key from {schema}.job_keys k where k.key = any (retake_keys.keys) and k.key <> all (locked));
  perform set_config('lock_timeout', '10ms', true);
  for one in select u.key from unnest(retake_keys.keys) as u (key) where u.key <> all (locked || busy) order by u.key loop
    begin
      if clock_timestamp() > until then
        raise lock_not_available;
      end if;
      insert into {schema}.job_keys (key) values (one) on conflict (key) do update set job_id = null where false;
      locked := locked || one;
    exception when lock_not_available then
      busy := busy || one;
    end;
  end loop;
  perform set_config('lock_timeout', patience, true);
  return query select u.key, null::bigint from unnest(busy) as u (key);
  -- A key that goes to each newer job is free to producers. Not here: it would go back to an older one, and the newer one would never run again.
  newest := array(select k.key from {schema}.job_keys k where k.key = any (locked) and k.until = 'newest');
  return query
    select h.key, h.job_id from {schema}.key_holders(locked) as h
     union all
    select h.key, h.job_id from {schema}.key_holders(newest, 'again') as h;
end
{quote};

-- Gives a key to a job that replaces the key's earlier jobs, and notes the row for noted_key_row. Returns whether the key has a row. It
-- inherits the privileges and planner settings of hold_keys.
create or replace function {schema}.hold_newest_key(key bytea, job bigint, lane bigint) returns boolean
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
#variable_conflict use_variable
declare
  noted   record := {schema}.noted_key_row(key);
  notes   text := coalesce(current_setting('awa.key_rows', true), '');
  written tid;
begin
  if noted.place is not null then
    notes := replace(notes, noted.name || noted.place, '');
    update {schema}.job_keys k set job_id = job, lane_id = lane, until = 'newest', free_at = null
     where k.ctid = noted.place and (k.key = key) is true
    returning k.ctid into written;
  end if;
  if written is null then
    update {schema}.job_keys k set job_id = job, lane_id = lane, until = 'newest', free_at = null
     where k.key = key
    returning k.ctid into written;
  end if;
  -- Every enqueue searches the notes, so they start over after about 250 keys.
  if octet_length(notes) > 8192 then
    notes := '';
  end if;
  notes := set_config('awa.key_rows', noted.name || written || notes, true);
  return written is not null;
end
{quote};

-- Gives unique keys, which the transaction has taken, to new jobs. Periods are in microseconds. Returns the number of keys.
-- The job of a key that lock_keys_for found busy gets the twin instead, or is only noted if that is busy too. A period's row has its end
-- in its key: see period_rows.
create or replace function {schema}.hold_keys(keys bytea[], jobs bigint[], lanes bigint[], until text[], periods bigint[])
returns bigint
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
declare
  seqscan constant text := current_setting('enable_seqscan');
  twinned constant bytea[] := nullif(current_setting('awa.twinned', true), '');
  spares  constant jsonb := nullif(current_setting('awa.spares', true), '');
  n       bigint := 0;
  h       record;
  unused  text;
begin
  if spares is not null then
    select count(*), set_config('awa.spares', (spares || coalesce(jsonb_object_agg(s.name, u.job_id), '{}'))::text, true) into n, unused
      from unnest(hold_keys.keys, hold_keys.jobs) as u (key, job_id), textcat({schema_name}, encode(u.key, 'hex')) as s (name)
     where spares -> s.name = 'null';
  end if;
  -- One index probe per key, even if the cached plan dates from an empty table.
  unused := set_config('enable_seqscan', 'off', true);
  for h in
    -- The clock may have passed into the next period, so a job's period row gives the end for the key itself too.
    select u.*, max(case when substring(u.key from 17 for 8) = int8send(u.period)
                         then to_timestamp(('x' || encode(substring(u.key from 25), 'hex'))::bit(64)::bigint / 1e6) end)
                  over (partition by u.job_id) as period_ends
      from unnest(hold_keys.keys, hold_keys.jobs, hold_keys.lanes, hold_keys.until, hold_keys.periods)
           as u (key, job_id, lane_id, until, period)
  loop
    continue when spares -> ({schema_name} || encode(h.key, 'hex')) = 'null';
    if h.key = any (twinned) then
      h.key := set_byte(h.key, 0, get_byte(h.key, 0) # 1);
    end if;
    if h.until = 'newest' then
      n := n + {schema}.hold_newest_key(h.key, h.job_id, h.lane_id)::int;
      continue;
    end if;
    update {schema}.job_keys k
       set job_id = h.job_id, lane_id = h.lane_id, until = h.until,
           free_at = case h.until when 'time' then coalesce(h.period_ends, {schema}.end_of_period(h.period)) end
     where k.key = h.key;
    n := n + found::int;
  end loop;
  unused := set_config('enable_seqscan', seqscan, true);
  if n <> cardinality(hold_keys.keys) then
    raise exception '% of % unique keys were not taken', cardinality(hold_keys.keys) - n, cardinality(hold_keys.keys);
  end if;
  return n;
end
{quote};

-- The open receipts from `first` to `last` that a prune has carried. Statements that name one claim slot call it if they miss a
-- batch, so they lock the other slots only then. It is volatile because it must take its snapshot after those locks.
create or replace function {schema}.carried_receipts(first bigint, last bigint)
returns table (claim_slot int, carried_to int, batch_id bigint, place int, receipt_id bigint, job_id bigint, run_lease bigint,
               attempt smallint, ready_slot int, ready_generation bigint, lane_id bigint, lane_seq bigint,
               claimed_at timestamptz, deadline_at timestamptz, worker_id bigint)
language plpgsql volatile rows 1
set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
as {quote}
begin
  return query
  {open_carried}
     and c.receipt_id between carried_receipts.first and carried_receipts.last;
end
{quote};

-- Whether an attempt has not ended. A claim is removed once each of its attempts has ended or was carried.
create or replace function {schema}.is_open(slot int, receipt bigint) returns boolean
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off set plan_cache_mode = force_generic_plan
as {quote}
declare
  batch constant bigint := receipt - receipt % {CLAIM_ROWS_MAX};
begin
  return case when exists (select from {schema}.lease_claim_batches b where b.claim_slot = slot and b.batch_id = batch)
              then not exists (select from {schema}.lease_claim_closure_batches x
                                where x.claim_slot = slot and x.batch_id = batch and x.receipts @> receipt)
               and not exists (select from {schema}.lease_claim_closures x
                                where x.claim_slot = slot and x.batch_id = batch and x.receipt_id = receipt)
              else exists (select from {schema}.carried_receipts(receipt, receipt)) end;
end
{quote};

-- The same for many attempts, each with its claim and that claim's time, in one plan. A carried receipt counts as closed.
create or replace function {schema}.are_open(slots int[], receipts bigint[], claims bigint[], claimed_at timestamptz[]) returns boolean[]
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan
as {quote}
begin
  return array(
    select (select b.claimed_at = a.at from {schema}.lease_claim_batches b where b.claim_slot = a.slot and b.batch_id = a.claim limit 1)
           and (select true from {schema}.lease_claim_closure_batches x
                 where x.claim_slot = a.slot and x.batch_id = a.claim and x.receipts @> a.receipt limit 1) is null
           and (select true from {schema}.lease_claim_closures x
                 where x.claim_slot = a.slot and x.batch_id = a.claim and x.receipt_id = a.receipt limit 1) is null
      from unnest($1, $2, $3, $4) with ordinality as a (slot, receipt, claim, at, place)
     order by a.place);
end
{quote};

-- Lets an attempt run, of a job that runs in turn with others of its unique key, unless the last one that ran is open or the
-- newest job of the key replaces this one. The key is locked first, and each later statement has a snapshot of its own: with an older
-- one, an attempt that began while this one waited for the lock would be taken for one that has ended.
create or replace function {schema}.take_turn(key bytea, job bigint, slot int, receipt bigint, replaced boolean, wait_ms bigint)
returns table (taken boolean, newest bigint)
language plpgsql volatile
set search_path = pg_catalog, pg_temp set lock_timeout = 0
as {quote}
#variable_conflict use_column
declare
  twin  constant bytea := set_byte(take_turn.key, 0, get_byte(take_turn.key, 0) # 1);
  known {schema}.job_keys;
begin
  taken := false;
  if take_turn.replaced then
    -- No job becomes the newest again: what is committed is final, and producers that have locked the key need not be waited for.
    select k.job_id into newest from {schema}.job_keys k where k.key = take_turn.key;
    if newest <> take_turn.job then
      return next;
      return;
    end if;
  end if;
  perform set_config('lock_timeout', take_turn.wait_ms::text, true);
  insert into {schema}.job_keys (key) values (take_turn.key) on conflict (key) do update set job_id = null where false;
  select k.* into strict known from {schema}.job_keys k where k.key = take_turn.key;
  newest := known.job_id;
  -- An answer may come after the attempt was ended for the silence of its worker.
  taken := {schema}.is_open(take_turn.slot, take_turn.receipt)
           and (not take_turn.replaced or known.job_id is not distinct from take_turn.job)
           and (known.turn_receipt is null or known.turn_receipt = take_turn.receipt
                or not {schema}.is_open(known.turn_slot, known.turn_receipt));
  if taken then
    update {schema}.job_keys k set turn_slot = take_turn.slot, turn_receipt = take_turn.receipt where k.key = take_turn.key;
  end if;
  -- A spare that holds the twin frees it with its turn, unless an open producer relies on it (see lock_keys_for).
  if taken and not take_turn.replaced then
    perform from {schema}.job_keys k where k.key = twin and k.job_id = take_turn.job for update nowait;
    if found then
      update {schema}.job_keys k set turn_slot = take_turn.slot, turn_receipt = take_turn.receipt where k.key = twin;
    end if;
  end if;
  return next;
end
{quote};

-- Stores the ids that an enqueue returns with its token, which the transaction has taken as it takes keys. `lasts` is in
-- microseconds.
create or replace function {schema}.keep_token(token bytea, digest bytea, lasts bigint, jobs bigint[]) returns boolean
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
declare
  seqscan constant text := current_setting('enable_seqscan');
begin
  perform set_config('enable_seqscan', 'off', true);
  update {schema}.job_keys k
     set job_id = keep_token.jobs[1], until = 'time', digest = keep_token.digest, jobs = keep_token.jobs,
         free_at = clock_timestamp() + keep_token.lasts * interval '1 microsecond'
   where k.key = keep_token.token;
  if not found then
    raise exception 'the token of an enqueue was not taken';
  end if;
  perform set_config('enable_seqscan', seqscan, true);
  return true;
end
{quote};

-- Finds the ids that an enqueue with this token has returned, and the digest of its jobs.
create or replace function {schema}.read_token(token bytea) returns table (digest bytea, jobs bigint[])
language sql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
  select k.digest, k.jobs from {schema}.job_keys k where k.key = read_token.token and k.free_at > clock_timestamp() and k.jobs is not null
{quote};

-- Writes the rows of the `wanted` jobs for enqueue_unique and track_jobs, whose planner settings it inherits. Returns an id for each
-- job, or NULL if it is not wanted. The caller has taken the keys; `keys` and `until` are NULL if there are none. It joins no arrays,
-- because a cached plan cannot know their sizes.
--
-- If a lane was deleted, the slot or the lane is NULL and the insert fails: an error, not a lost job.
create or replace function {schema}.store_jobs(
  lanes bigint[], kinds text[], args jsonb[], max_attempts smallint[], payloads jsonb[], run_at timestamptz[],
  keys bytea[], until text[], wanted boolean[]
) returns bigint[]
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
#variable_conflict use_variable
declare
  states    constant text[] := array['started', 'turn', 'done'];
  ready     bigint[];
  deferred  bigint[];
  due_later int;
  has_lanes boolean;
begin
  -- One job is the usual case, and needs none of the work on arrays below.
  if wanted = '{true}' and run_at[1] is not null then
    insert into {schema}.deferred_jobs as d (lane_id, run_at, kind, args, max_attempts, payload, unique_key, unique_states)
    values ((select l.lane_id from {schema}.queue_lanes l where l.lane_id = lanes[1]), run_at[1], kinds[1], args[1], max_attempts[1],
            payloads[1], case when until[1] = any (states) then keys[1] end, array_position(states, until[1]))
    returning array[d.job_id] into deferred;
    return deferred;
  elsif wanted = '{true}' then
    insert into {schema}.ready_entries as r
           (ready_slot, ready_generation, lane_id, kind, args, max_attempts, payload, unique_key, unique_states)
    select s.current_slot, s.generation, lanes[1], kinds[1], args[1], max_attempts[1], payloads[1],
           case when until[1] = any (states) then keys[1] end, array_position(states, until[1])
      from (select) as one
      left join {schema}.queue_ring_state s on exists (select from {schema}.queue_lanes l where l.lane_id = lanes[1])
    returning array[r.job_id] into ready;
    return ready;
  end if;

  has_lanes := not exists (select unnest(lanes) except select l.lane_id from {schema}.queue_lanes l where l.lane_id = any (lanes));
  due_later := coalesce(cardinality(array_remove(run_at, null)), 0);
  if due_later < cardinality(wanted) then
    with stored as (
      insert into {schema}.ready_entries as r
             (ready_slot, ready_generation, lane_id, kind, args, max_attempts, payload, unique_key, unique_states)
      select case when has_lanes then (select s.current_slot from {schema}.queue_ring_state s) end,
             (select s.generation from {schema}.queue_ring_state s),
             j.lane_id, j.kind, j.args, j.max_attempts, j.payload,
             case when j.until = any (states) then j.key end, array_position(states, j.until)
        from unnest(lanes, kinds, args, max_attempts, payloads, run_at, keys, until, wanted) with ordinality
             as j (lane_id, kind, args, max_attempts, payload, run_at, key, until, is_wanted, place)
       where j.is_wanted and j.run_at is null
       order by j.place
      returning r.job_id
    )
    select array_agg(s.job_id order by s.job_id) into ready from stored s;
    if cardinality(ready) = cardinality(wanted) then
      return ready;
    end if;
  end if;
  if due_later > 0 then
    with stored as (
      insert into {schema}.deferred_jobs as d (lane_id, run_at, kind, args, max_attempts, payload, unique_key, unique_states)
      select case when has_lanes then j.lane_id end, j.run_at, j.kind, j.args, j.max_attempts, j.payload,
             case when j.until = any (states) then j.key end, array_position(states, j.until)
        from unnest(lanes, kinds, args, max_attempts, payloads, run_at, keys, until, wanted) with ordinality
             as j (lane_id, kind, args, max_attempts, payload, run_at, key, until, is_wanted, place)
       where j.is_wanted and j.run_at is not null
       order by j.place
      returning d.job_id
    )
    select array_agg(s.job_id order by s.job_id) into deferred from stored s;
  end if;
  -- Ids ascend in insertion order.
  return array(
    select case when not j.is_wanted then null when j.run_at is null then ready[j.number] else deferred[j.number] end
      from (select u.*, row_number() over (partition by u.is_wanted, u.run_at is null order by u.place) as number
              from unnest(wanted, run_at) with ordinality as u (is_wanted, run_at, place)) as j
     order by j.place);
end
{quote};

-- Stores a job that is due now if job_keys has no row for its key, and returns its id. Otherwise it returns NULL, and lock_keys_for must
-- decide. The id is allocated first, so that the key is written once; that takes the owner's privileges. It inherits the planner
-- settings of enqueue_with_key. As in lock_keys_for, a negative `wait_ms` forbids blocking.
create or replace function {schema}.store_with_new_key(
  lane bigint, kind text, args jsonb, max_attempts smallint, payload jsonb, key bytea, until text, period bigint, wait_ms bigint
) returns bigint
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
#variable_conflict use_variable
declare
  -- Only the wait for the key is limited to wait_ms.
  caller_timeout constant text := current_setting('lock_timeout');
  unused         text := set_config('lock_timeout', abs(wait_ms)::text, true);
  states         constant int := array_position(array['started', 'turn', 'done'], until);
  job            bigint;
begin
  if wait_ms < 0 then
    job := ({schema}.try_insert_keys(array[key], lane, until)).job;
  -- A key that is noted has a row.
  elsif until <> 'newest' or ({schema}.noted_key_row(key)).place is null then
    insert /* waits for another transaction that enqueues the same unique key or token */
      into {schema}.job_keys as k (key, job_id, lane_id, until, free_at)
    -- As in the default of lane_seq, the transaction gets its id before the position.
    select key, case when pg_current_xact_id() is not null then nextval({position_seq}) end, lane, until,
           case until when 'time' then {schema}.end_of_period(period) end
     where not exists (select from {schema}.job_keys o where o.key = key)
        on conflict do nothing
    returning k.job_id into job;
  end if;
  unused := set_config('lock_timeout', caller_timeout, true);
  if job is not null then
    -- As in store_jobs, a deleted lane fails the insert.
    insert into {schema}.ready_entries
           (ready_slot, ready_generation, lane_id, lane_seq, kind, args, max_attempts, payload, unique_key, unique_states)
    select s.current_slot, s.generation, lane, job, kind, args, max_attempts, payload, case when states is not null then key end, states
      from (select) as one
      left join {schema}.queue_ring_state s on exists (select from {schema}.queue_lanes l where l.lane_id = lane);
  end if;
  return job;
end
{quote};

-- The usual case of enqueue_unique: see EnqueueUniqueOne.sql. Scalars are cheaper to parse and plan than arrays.
create or replace function {schema}.enqueue_with_key(
  lane bigint, kind text, args jsonb, max_attempts smallint, payload jsonb, run_at timestamptz, key bytea, until text, wait_ms bigint, shares boolean
) returns bigint[]
language plpgsql volatile
set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
as {quote}
#variable_conflict use_variable
declare
  refreshes constant boolean := until in ('started', 'turn');
  job       bigint;
begin
  if current_setting('transaction_isolation') not in ('read committed', 'read uncommitted') then
    return null;
  end if;
  -- A spare job saves the wait.
  if refreshes and wait_ms >= {KEY_SPARE_TIMEOUT_MIN_MS} then
    wait_ms := -wait_ms;
  end if;
  if run_at is null then
    job := {schema}.store_with_new_key(lane, kind, args, max_attempts, payload, key, until, null, wait_ms);
  end if;
  if job is null then
    select t.job_id into job
      from {schema}.lock_keys_for(array[key], case when refreshes then array[greatest(run_at, clock_timestamp())] end, wait_ms, shares) as t;
    if job is not null then
      return array[job];
    end if;
    job := ({schema}.store_jobs(array[lane], array[kind], array[args], array[max_attempts], array[payload], array[run_at], array[key], array[until], '{true}'))[1];
    perform {schema}.hold_keys(array[key], array[job], array[lane], array[until], '{null}');
  end if;
  return array[job, pg_current_xact_id()::text::bigint];
end
{quote};

-- The library's enqueue with unique keys or a token: see EnqueueUnique.sql. It is one statement so that its locks cover all of its
-- work, even outside a transaction block. It joins no arrays, because a cached plan cannot know their sizes.
create or replace function {schema}.enqueue_unique(
  lanes bigint[], kinds text[], args jsonb[], max_attempts smallint[], payloads jsonb[], run_at timestamptz[],
  keys bytea[], until text[], periods bigint[],
  token bytea, digest bytea, lasts bigint, told bigint[], wait_ms bigint, shares boolean,
  out jobs bigint[], out is_new boolean[], out xid xid8, out known bytea, out isolation text
)
language plpgsql volatile
set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
as {quote}
#variable_conflict use_variable
declare
  -- The modes that allow a spare job.
  modes   constant text[] := case when wait_ms >= {KEY_SPARE_TIMEOUT_MIN_MS} then '{started, turn}' else '{}' end;
  stored  bigint[];
  awaited bytea[];
  polled  bytea[];
  also    bytea[];
  awaited_due timestamptz[];
  polled_due  timestamptz[];
begin
  if current_setting('transaction_isolation') not in ('read committed', 'read uncommitted') then
    isolation := current_setting('transaction_isolation');
    return;
  end if;
  -- One keyed job needs none of the work on arrays below.
  if token is null and cardinality(keys) = 1 and keys[1] is not null and periods[1] is null then
    stored := {schema}.enqueue_with_key(lanes[1], kinds[1], args[1], max_attempts[1], payloads[1], run_at[1], keys[1], until[1], wait_ms, shares);
    jobs := stored[:1];
    is_new := array[stored[2] is not null];
    xid := stored[2]::text;
    return;
  end if;

  -- The token may expire between the two queries.
  while token is not null and exists (select from {schema}.lock_keys(array[token], wait_ms, false)) loop
    select t.digest, t.jobs into known, jobs from {schema}.read_token(token) as t;
    if found then
      return;
    end if;
  end loop;

  if array_remove(periods, null) <> '{}' then
    select p.taken, p.also into keys, also from {schema}.period_rows(keys, periods, run_at) as p;
  end if;
  select array_agg(k.key) filter (where k.until <> all (modes)), array_agg(k.key) filter (where k.until = any (modes)),
         array_agg(k.due) filter (where k.until <> all (modes)), array_agg(k.due) filter (where k.until = any (modes))
    into awaited, polled, awaited_due, polled_due
    from (select j.key, j.until, case when j.until in ('started', 'turn') then greatest(j.run_at, clock_timestamp()) end as due
            from unnest(keys, until, run_at) as j (key, until, run_at)) as k
   where k.key is not null;
  select coalesce(array_agg(h.job_id order by h.place), '{}'), coalesce(array_agg(h.job_id is null order by h.place), '{}')
    into jobs, is_new
    from (select u.place, max(u.job_id) over (partition by u.key) as job_id
            from (select k.key, null::bigint, k.place from unnest(keys) with ordinality as k (key, place)
                   union all
                  select t.key, t.job_id, null from {schema}.lock_keys_for(awaited, awaited_due, wait_ms, shares) as t where awaited is not null
                   union all
                  select t.key, t.job_id, null from {schema}.lock_keys_for(polled, polled_due, -wait_ms, shares) as t where polled is not null
                 ) as u (key, job_id, place)) as h
   where h.place is not null;
  if also is not null then
    -- Several jobs may fall into one period, which only this server's clock can tell. The first of them is stored.
    awaited := array_remove(array(
      select distinct on (j.key) j.also
        from unnest(keys, also, is_new) with ordinality as j (key, also, is_new, place)
       where j.is_new
       order by j.key, j.place), null);
    jobs := array(
      select coalesce(h.holder, h.job_id)
        from (select u.place, u.holder, max(u.job_id) over (partition by u.key) as job_id
                from (select j.key, j.holder, null::bigint, j.place from unnest(also, jobs) with ordinality as j (key, holder, place)
                       union all
                      select t.key, null, t.job_id, null from {schema}.lock_keys(awaited, wait_ms, false) as t
                     ) as u (key, holder, job_id, place)) as h
       where h.place is not null
       order by h.place);
    is_new := array(
      select j.holder is null and (j.key is null or j.place = min(j.place) over (partition by j.key))
        from unnest(keys, jobs) with ordinality as j (key, holder, place)
       order by j.place);
  end if;

  if true = any (is_new) then
    stored := {schema}.store_jobs(lanes, kinds, args, max_attempts, payloads, run_at, keys, until, is_new);
    jobs := array(select coalesce(j.holder, j.job_id, max(j.job_id) over (partition by j.key))
                    from unnest(keys, jobs, stored) with ordinality as j (key, holder, job_id, place)
                   order by j.place);
    xid := pg_current_xact_id();
    perform {schema}.hold_keys(array_agg(k.key), array_agg(j.job_id), array_agg(j.lane_id), array_agg(j.until), array_agg(j.period))
       from unnest(keys, also, jobs, lanes, until, periods, is_new) as j (key, also, job_id, lane_id, until, period, is_new)
      cross join lateral (values (j.key), (j.also)) as k (key)
      where j.is_new and k.key is not null;
  end if;
  if token is not null then
    perform {schema}.keep_token(token, digest, lasts,
                                array(select jobs[t.place] from unnest(told) with ordinality as t (place, number) order by t.number));
  end if;
end
{quote};

-- The views bound run_at, so that its year has four digits in every time zone. Clients fail on other years, and the times that mark
-- dependent and parked jobs are beyond the bound.
create or replace view {schema}.terminal_jobs as
select d.job_id, d.state, l.queue, l.priority, l.enqueue_shard, d.kind, d.attempt, d.run_lease,
       d.ready_slot, d.ready_generation, d.lane_id, d.lane_seq,
       coalesce(d.args, r.args) as args,
       coalesce(d.max_attempts, r.max_attempts) as max_attempts,
       timestamptz_larger(timestamptz_smaller(coalesce(d.run_at, r.run_at), '{READABLE_MAX}'), '{READABLE_MIN}') as run_at,
       coalesce(d.created_at, r.created_at) as created_at,
       d.attempted_at, d.finalized_at,
       case when d.args is null then coalesce(d.payload, r.payload) else d.payload end as payload,
       coalesce(d.unique_key, r.unique_key) as unique_key,
       coalesce(d.unique_states, r.unique_states) as unique_states,
       false as compact,
       d.args is null and r.lane_seq is null as body_missing
  from {schema}.done_entries d
  join {schema}.queue_lanes l on l.lane_id = d.lane_id
  left join {schema}.ready_entries r
    on r.ready_slot = d.ready_slot and r.ready_generation = d.ready_generation
   and r.lane_id = d.lane_id and r.lane_seq = d.lane_seq and d.args is null
union all
select coalesce(u.job_id, u.lane_seq), 'completed', l.queue, l.priority, l.enqueue_shard, r.kind,
       coalesce(u.attempt, b.attempts[1]), coalesce(u.run_lease, b.run_leases[1]),
       b.ready_slot, b.ready_generation, b.lane_id, u.lane_seq,
       r.args, r.max_attempts, timestamptz_larger(timestamptz_smaller(r.run_at, '{READABLE_MAX}'), '{READABLE_MIN}'), r.created_at,
       coalesce(u.attempted_at, b.attempted_at[1]), b.finalized_at,
       r.payload, r.unique_key, r.unique_states, true, r.lane_seq is null
  from {schema}.receipt_completion_batches b
  join {schema}.queue_lanes l on l.lane_id = b.lane_id
 cross join lateral unnest(b.lane_seqs, b.job_ids, b.run_leases, b.attempts, b.attempted_at)
    as u (lane_seq, job_id, run_lease, attempt, attempted_at)
  left join {schema}.ready_entries r
    on r.ready_slot = b.ready_slot and r.ready_generation = b.ready_generation
   and r.lane_id = b.lane_id and r.lane_seq = u.lane_seq
 where not exists (select from {schema}.receipt_completion_tombstones t
                    where t.ready_slot = b.ready_slot and t.ready_generation = b.ready_generation
                      and t.lane_id = b.lane_id and t.lane_seq = u.lane_seq);
comment on view {schema}.terminal_jobs is
  'Every retained terminal job with its body, whichever way it is stored. Read only.';

-- Reads no ready row below the position up to which its lane is spent, so its cost doesn't grow with retained rows. The
-- conditions on ids are always true: they lower the planner's estimate, so that it doesn't compile the statement.
create or replace view {schema}.live_jobs as
select r.job_id, 'available'::text collate "C" as state, l.queue, l.priority, l.enqueue_shard, r.kind, r.attempt, r.run_lease,
       r.args, r.max_attempts, timestamptz_larger(timestamptz_smaller(r.run_at, '{READABLE_MAX}'), '{READABLE_MIN}') as run_at,
       r.created_at, null::timestamptz as attempted_at, r.payload
  from {schema}.queue_lanes l
 cross join lateral (select coalesce(max(e.spent_to), 0) as position
                       from {schema}.ready_claim_attempt_batches e
                      where e.lane_id = l.lane_id) as f
 cross join lateral (select coalesce(range_agg(e.range), '{}') as positions
                       from (select unnest(e.ranges) as range
                               from {schema}.ready_claim_attempt_batches e
                              where e.lane_id = l.lane_id and e.last_seq > f.position) as e) as s
 cross join lateral (select r.job_id, r.kind, r.attempt, r.run_lease, r.args, r.max_attempts, r.run_at, r.created_at, r.payload
                       from {schema}.ready_entries r
                      where r.lane_id = l.lane_id and r.lane_seq > f.position and r.lane_seq < 9223372036854775807
                        and not s.positions @> r.lane_seq
                     offset 0) as r
 where l.lane_id >= 0 and l.lane_id < 9223372036854775807
union all
select d.job_id, case when {is_suspended} then 'waiting_external' when d.flow_queue is not null then 'available' else d.state end,
       l.queue, l.priority, l.enqueue_shard, d.kind, d.attempt, d.run_lease,
       d.args, d.max_attempts, timestamptz_larger(timestamptz_smaller(coalesce(d.due_at, d.run_at), '{READABLE_MAX}'), '{READABLE_MIN}'),
       d.created_at, d.attempted_at, d.payload
  from {schema}.deferred_jobs d
  join {schema}.queue_lanes l on l.lane_id = d.lane_id
union all
select r.job_id,
       case when (r.job_id, a.run_lease) in (select w.job_id, w.run_lease from {schema}.leases w where w.state = 'waiting_external')
            then 'waiting_external' else 'running' end,
       l.queue, l.priority, l.enqueue_shard, r.kind, a.attempt, a.run_lease,
       r.args, r.max_attempts, timestamptz_larger(timestamptz_smaller(r.run_at, '{READABLE_MAX}'), '{READABLE_MIN}'),
       r.created_at, a.claimed_at, r.payload
  from (select b.ready_slot, b.lane_id, a.lane_seq, a.attempt, a.run_lease, b.claimed_at
          from (select b.claim_slot, b.batch_id, b.ready_slot, b.lane_id, b.lane_seqs, b.attempts, b.run_leases, b.claimed_at
                  from {schema}.lease_claim_batches b
                 where b.batch_id >= 0 and b.batch_id < 9223372036854775807
                   and not exists (select from {schema}.lease_claim_closure_batches x
                                    where x.batch_id = b.batch_id and x.receipts @> int8range(b.batch_id, b.batch_id + b.n))
                offset 0) as b
         cross join lateral (select coalesce(range_agg(x.range), '{}') as receipts
                               from (select unnest(x.receipts) as range
                                       from {schema}.lease_claim_closure_batches x
                                      where x.batch_id = b.batch_id
                                      union all
                                     select int8range(x.receipt_id, x.receipt_id, '[]')
                                       from {schema}.lease_claim_closures x
                                      where x.claim_slot = b.claim_slot and x.batch_id = b.batch_id) as x) as c
         cross join lateral (select u.lane_seq, coalesce(b.attempts[u.place], b.attempts[1]) as attempt,
                                    coalesce(b.run_leases[u.place], b.run_leases[1]) as run_lease
                               from unnest(b.lane_seqs) with ordinality as u (lane_seq, place)
                              where not c.receipts @> (b.batch_id + u.place - 1) and u.lane_seq >= 0 and u.lane_seq < 9223372036854775807
                             offset 0) as a
         union all
        select c.ready_slot, c.lane_id, c.lane_seq, c.attempt, c.run_lease, c.claimed_at
          from ({open_carried}
                  and c.receipt_id >= 0 and c.receipt_id < 9223372036854775807) as c) as a
  join {schema}.queue_lanes l on l.lane_id = a.lane_id
 cross join lateral (select r.job_id, r.kind, r.args, r.max_attempts, r.run_at, r.created_at, r.payload
                       from {schema}.ready_entries r
                      where r.ready_slot = a.ready_slot and r.lane_id = a.lane_id and r.lane_seq = a.lane_seq
                      limit 1) as r;
comment on view {schema}.live_jobs is
  'Every job that has not ended, with its body: available, scheduled, retryable, waiting_external or running. Read only.';

-- The view is the installation's, also if a superuser migrates. Roles that may read its jobs in their tables may read it.
do {quote}
declare
  home   constant oid := pg_catalog.to_regnamespace(pg_catalog.quote_ident({schema_name}));
  reader text;
begin
  execute pg_catalog.format('alter view %I.live_jobs owner to %s', {schema_name},
    (select c.relowner::pg_catalog.regrole from pg_catalog.pg_class c where c.relnamespace = home and c.relname = 'ready_entries'));
  for reader in
    select case when a.grantee = 0 then 'public' else a.grantee::pg_catalog.regrole::text end
      from pg_catalog.pg_class c
     cross join lateral pg_catalog.aclexplode(c.relacl) as a
     where c.relnamespace = home and c.relname in ('ready_entries', 'deferred_jobs') and a.privilege_type = 'SELECT'
     group by a.grantee
    having pg_catalog.count(distinct c.oid) = 2
  loop
    execute pg_catalog.format('grant select on %I.live_jobs to %s', {schema_name}, reader);
  end loop;
end
{quote};

-- Counts a queue with the library's statement ReadCounts, which needs a fresh snapshot. As in key_holders, the table locks are
-- released at once, so that a caller's open transaction does not block pruning.
create or replace function {schema}.counts(
  queue text,
  out available        bigint,
  out scheduled        bigint,
  out retryable        bigint,
  out running          bigint,
  out waiting_external bigint,
  out completed        bigint,
  out failed           bigint,
  out cancelled        bigint,
  out pruned_other     bigint,
  out pruned_failed    bigint
)
language plpgsql volatile
set search_path = pg_catalog, pg_temp set jit = off set max_parallel_workers_per_gather = 0
as {quote}
#variable_conflict use_column
declare
  is_known boolean;
begin
  if current_setting('transaction_isolation') not in ('read committed', 'read uncommitted') then
    raise exception 'an exact count needs a read committed transaction, and this one is %',
      current_setting('transaction_isolation') using errcode = '25001';
  end if;
  begin
    -- Rolled back with the locks.
    perform set_config('enable_seqscan', 'off', true), set_config('plan_cache_mode', 'force_generic_plan', true);
    {ReadCounts}
      into available, scheduled, retryable, running, waiting_external, completed, failed, cancelled, pruned_other, pruned_failed;
    is_known := found;
    raise exception using errcode = 'AWA01', message = 'releases the locks';
  exception
    when sqlstate 'AWA01' then
      null;
    when insufficient_privilege then
      raise exception using errcode = '42501', message =
        format('role "%s" may not count jobs: as the owner of the schema run `awa grants reader --to %L | psql`', current_user, current_user);
  end;
  if not is_known then
    raise exception using errcode = '22023', message =
      format('queue "%s" is not declared in this schema: run `awa declare-queue %L`, or call Client::declare_queue', counts.queue, counts.queue);
  end if;
end
{quote};
comment on function {schema}.counts(text) is
  'The exact numbers of a queue''s jobs, by state. Needs a read committed transaction, and the rights of a reader.';

create or replace function {schema}.restored_counts(queue text, out failed bigint, out cancelled bigint)
language plpgsql stable
set search_path = pg_catalog, pg_temp
as {quote}
begin
  select coalesce(sum(c.failed), 0), coalesce(sum(c.cancelled), 0) into failed, cancelled
    from {schema}.queue_lanes l
    left join {schema}.queue_restored_counts c on c.lane_id = l.lane_id
   where l.queue = restored_counts.queue
   group by l.queue;
  if not found then
    raise exception 'queue "%" is not declared in this schema', restored_counts.queue using errcode = '22023';
  end if;
end
{quote};
comment on function {schema}.restored_counts(text) is
  'How often a pruned job of a queue was restored for a retry or a discard. Such a job also stays in the pruned counts.';

-- Finds a job with the library's statement LocateJob. As in `counts`, the table locks are released at once. It runs with its
-- owner's privileges, so that a role that cannot read jobs can be allowed to query a state.
create or replace function {schema}.job_state(job bigint) returns text
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp set jit = off set max_parallel_workers_per_gather = 0
as {quote}
#variable_conflict use_column
declare
  located record;
begin
  if current_setting('transaction_isolation') not in ('read committed', 'read uncommitted') then
    raise exception 'the state of a job needs a read committed transaction, and this one is %',
      current_setting('transaction_isolation') using errcode = '25001';
  end if;
  begin
    -- Rolled back with the locks.
    perform set_config('enable_seqscan', 'off', true), set_config('plan_cache_mode', 'force_generic_plan', true);
    {LocateJob}
      into located;
    raise exception using errcode = 'AWA01', message = 'releases the locks';
  exception when sqlstate 'AWA01' then
    null;
  end;
  return located.state;
end
{quote};
comment on function {schema}.job_state(bigint) is
  'The state of a job: available, scheduled, retryable, running, waiting_external, completed, failed or cancelled; null if it never existed, or is no longer stored.';

-- It has the caller's privileges, so every role that can read the tables can use it.
create or replace function {schema}.load_job(job bigint)
returns table (state text, queue text, kind text, args jsonb, attempt smallint, created_at timestamptz, attempted_at timestamptz,
               finalized_at timestamptz, payload jsonb, result jsonb)
language plpgsql volatile
set search_path = pg_catalog, pg_temp set jit = off set max_parallel_workers_per_gather = 0 set enable_seqscan = off
set plan_cache_mode = force_generic_plan
as {quote}
#variable_conflict use_column
begin
  begin
    select j.state, j.queue, j.kind, j.args, j.attempt, j.created_at, j.attempted_at, j.finalized_at, j.payload,
           (select p.value from {schema}.promises p where p.job_id = $1 and p.name = '' and p.outcome = 'completed')
      into state, queue, kind, args, attempt, created_at, attempted_at, finalized_at, payload, result
      from ({LoadJob}) as j;
    raise exception using errcode = 'AWA01', message = 'releases the locks';
  exception when sqlstate 'AWA01' then
    null;
  end;
  if load_job.state is not null then
    return next;
  end if;
end
{quote};
comment on function {schema}.load_job(bigint) is
  'One job with its result, in one row or none. Unlike a query of the views, it reads no history of other jobs.';

{scrub_functions}

{term_functions}

{erase_functions}

-- Deletes a finished job as HideCompleted.sql and DiscardTerminal.sql do (R026-17, R026-22). The statements name the job's slot,
-- so that they wait for its prune before they take their snapshot, and the caller holds up no other slot. A pruned job whose
-- body was kept is restored first, as in a discard. Of any other job that is not stored, it removes what is left.
create or replace function {schema}.delete_finished(job bigint) returns boolean
language plpgsql volatile
set search_path = pg_catalog, pg_temp set jit = off set max_parallel_workers_per_gather = 0
as {quote}
#variable_conflict use_column
declare
  seqscan  constant text := current_setting('enable_seqscan');
  located  record;
  restored record;
  deleted  bigint;
  kinds    text[];
  is_kept  boolean;
begin
  if delete_finished.job is null then
    raise exception 'job must not be null' using errcode = '22023';
  end if;
  if current_setting('transaction_isolation') not in ('read committed', 'read uncommitted') then
    raise exception 'deleting a job needs a read committed transaction, and this one is %',
      current_setting('transaction_isolation') using errcode = '25001';
  end if;
  -- A prune or an operator may move the job between the search and the deletion.
  for try in 1 .. 5 loop
    begin
      perform set_config('enable_seqscan', 'off', true);
      {LocateJob}
        into located;
      -- Null until the job is first found missing, so that it is restored at most once.
      if located.place is null then
        is_kept := is_kept is null and exists (
          select from {schema}.promises p
           where p.job_id = delete_finished.job and p.name = '' and (p.body is not null or p.kept_body is not null));
      end if;
      raise exception using errcode = 'AWA01', message = 'releases the locks';
    exception when sqlstate 'AWA01' then
      null;
    end;
    if located.place is null and is_kept then
      perform set_config('enable_seqscan', 'off', true);
      {RestoreJob}
        into restored;
      perform set_config('enable_seqscan', seqscan, true);
      continue;
    elsif located.place = 'compact' then
      execute format(
        'insert into %1$I.receipt_completion_tombstones_%2$s (ready_slot, ready_generation, lane_id, lane_seq, job_id, deleted_at)
         select b.ready_slot, b.ready_generation, b.lane_id, $2, $3, clock_timestamp()
           from %1$I.receipt_completion_batches_%2$s b
          where b.lane_id = $1 and $2 between b.first_seq and b.last_seq and $2 = any (b.lane_seqs)
             on conflict do nothing', {schema_name}, located.ready_slot)
        using located.lane_id, located.lane_seq, located.job_id;
      get diagnostics deleted = row_count;
    elsif located.place = 'terminal' then
      execute format(
        'with removed as (delete from %1$I.done_entries_%2$s d where d.lane_id = $1 and d.lane_seq = $2 and d.job_id = $3
                          returning d.ready_slot, d.ready_generation, d.lane_id, d.state, d.kind, d.run_lease),
              counted as (
                insert into %1$I.queue_terminal_count_deltas_%2$s (ready_slot, ready_generation, lane_id, state, counter_bucket, delta)
                select d.ready_slot, d.ready_generation, d.lane_id, d.state, $4, -1 from removed d)
         select count(*), array_agg(d.kind) filter (where d.run_lease > (d.state = ''completed'')::int) from removed d',
        {schema_name}, located.ready_slot)
        into deleted, kinds
        using located.lane_id, located.lane_seq, located.job_id,
              (located.job_id % {COUNTER_BUCKETS} + {COUNTER_BUCKETS}) % {COUNTER_BUCKETS};
    else
      if located.place is null then
        perform {schema}.scrub_jobs(array[delete_finished.job], false, '{}');
      end if;
      perform {schema}.await_standby();
      return false;
    end if;
    if deleted > 0 then
      perform {schema}.scrub_jobs(array[delete_finished.job], true, coalesce(kinds, '{}'));
      return true;
    end if;
  end loop;
  raise exception 'job % kept moving: try again', delete_finished.job using errcode = '40001';
end
{quote};
comment on function {schema}.delete_finished(bigint) is
  'Deletes a completed, failed or cancelled job with its data, and removes it from the counts, in the caller''s transaction. False if the job is unfinished or not stored.';

{notification_functions}

create or replace function {schema}.damage_message() returns text
language plpgsql stable
set search_path = pg_catalog, pg_temp
as {quote}
begin
  return
    'schema "' || {schema_name} || '" has no open slot to put jobs in, as after TRUNCATE of all its tables: run `'
    || case when {schema_name} = 'awa' then 'awa migrate'
            when {schema_name} ~ '^[A-Za-z0-9_.-]+$' then 'awa --schema ' || {schema_name} || ' migrate'
            else 'awa --schema ''' || replace({schema_name}, '''', '''' || chr(92) || '''''') || ''' migrate' end
    || '` of your newest Awa, which repairs it';
end
{quote};

{json_functions}

-- Validates a job, and returns its lane and its payload.
create or replace function {schema}.check_job(
  queue text, kind text, args jsonb, priority int, run_at timestamptz, max_attempts int, shard int, metadata jsonb, tags text[],
  deadline interval, out lane bigint, out body jsonb
)
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
declare
  -- Unicode's control characters, and its separators of lines and paragraphs.
  control constant text := E'[\\u0001-\\u001F\\u007F-\\u009F\\u2028\\u2029]';
  time_us constant bigint := extract(epoch from check_job.deadline) * 1000000;
  wrong text;
  is_marked boolean;
begin
  -- The same bounds as the library's, in the same words.
  wrong := case
    when check_job.queue is null then 'queue must not be null'
    when check_job.queue = '' then 'queue must not be empty'
    when octet_length(check_job.queue) > {NAME_BYTES_MAX} then
      format('queue is %s bytes long; at most {NAME_BYTES_MAX} are allowed', octet_length(check_job.queue))
    when check_job.queue ~ control then 'queue holds a control character'
    when check_job.kind is null then 'kind must not be null'
    when check_job.kind = '' then 'kind must not be empty'
    when octet_length(check_job.kind) > {NAME_BYTES_MAX} then
      format('kind is %s bytes long; at most {NAME_BYTES_MAX} are allowed', octet_length(check_job.kind))
    when check_job.kind ~ control then 'kind holds a control character'
    when check_job.args is null then 'args must not be null'
    when check_job.priority is null then 'priority must not be null'
    when check_job.priority not between 1 and {PRIORITY_MAX} then
      format('priority is %s; it must lie between 1 and {PRIORITY_MAX}', check_job.priority)
    when check_job.run_at > '{RUN_AT_MAX}' or not isfinite(check_job.run_at) then
      format('run_at is %s; it must not be later than the end of the year 9999', check_job.run_at)
    when check_job.max_attempts is null then 'max_attempts must not be null'
    when check_job.max_attempts not between 1 and {ATTEMPTS_MAX} then
      format('max_attempts is %s; it must lie between 1 and {ATTEMPTS_MAX}', check_job.max_attempts)
    when check_job.shard is null then 'shard must not be null'
    when check_job.shard not between 0 and {SHARD_LAST} then
      format('shard is %s; it must lie between 0 and {SHARD_LAST}', check_job.shard)
    when jsonb_typeof(check_job.metadata) <> 'object' then 'metadata must be a JSON object'
    when array_ndims(check_job.tags) > 1 then 'tags must have one dimension'
    when array_position(check_job.tags, null) is not null then 'tag must not be null'
    when '' = any (check_job.tags) then 'tag must not be empty'
    when time_us not between {DEADLINE_MIN_US} and {DELAY_MAX_US} then
      format('deadline is %s; it must lie between a millisecond and a century', check_job.deadline)
  end;
  if wrong is null and cardinality(check_job.tags) > 0 then
    select format('tag is %s bytes long; at most {NAME_BYTES_MAX} are allowed', max(octet_length(t.tag)))
      into wrong
      from unnest(check_job.tags) as t (tag)
    having max(octet_length(t.tag)) > {NAME_BYTES_MAX};
    if wrong is null and array_to_string(check_job.tags, '') ~ control then
      wrong := 'tag holds a control character';
    end if;
  end if;
  if wrong is null then
    body := nullif(
      case when check_job.metadata <> '{}' then jsonb_build_object('metadata', check_job.metadata) else '{}' end
      || case when cardinality(check_job.tags) > 0 then jsonb_build_object('tags', check_job.tags) else '{}' end,
      '{}');
  end if;
  -- Most args are too short to break any limit, and need no call. `#>` unpacks a compressed value.
  if wrong is null and (case when pg_column_size(check_job.args #> '{}') > {NUMBER_BYTES_MAX} then true
                             else octet_length(check_job.args::text) > {NUMBER_BYTES_MAX} end) then
    wrong := {schema}.json_problem('args', check_job.args, {ARGS_BYTES_MAX}, 0);
  end if;
  if wrong is null and body is not null then
    wrong := {schema}.json_problem('metadata', body, {ARGS_BYTES_MAX}, 1);
  end if;
  if wrong is null then
    select l.lane_id, exists (select from {schema}.removed_queues r where r.queue = check_job.queue) into lane, is_marked
      from {schema}.queue_lanes l
     where l.queue = check_job.queue and l.priority = check_job.priority and l.enqueue_shard = check_job.shard;
  end if;
  -- Nested, because PostgreSQL checks the privilege to execute a function even in a branch that it doesn't evaluate.
  if is_marked then
    if not {schema}.reopen_queue(check_job.queue) then
      lane := null;
    end if;
  end if;
  if wrong is null and lane is null then
    wrong := case
      when not exists (select from {schema}.queue_ring_state) then {schema}.damage_message()
      when is_marked then
        format('queue "%s" was removed, and accepts no jobs: to restore it, run `awa declare-queue %L`, or call Client::declare_queue',
               check_job.queue, check_job.queue)
      when is_marked is null and exists (select from {schema}.queues q where q.queue = check_job.queue) then
        format('shard %s of queue "%s" is not declared: run `awa declare-queue %L --shards %s`, or call Client::declare_queue',
               check_job.shard, check_job.queue, check_job.queue, check_job.shard + 1)
      else format('queue "%s" is not declared in this schema: run `awa declare-queue %L`, or call Client::declare_queue',
                  check_job.queue, check_job.queue)
    end;
  end if;
  if wrong is not null then
    raise exception '%', wrong using errcode = '22023';
  end if;
  if time_us is not null then
    body := coalesce(body, '{}') || jsonb_build_object('deadline_us', time_us);
  end if;
  -- See enqueue_expiring.
  if current_setting('awa.expiry', true) <> '' then
    body := coalesce(body, '{}') || current_setting('awa.expiry')::jsonb;
  end if;
end
{quote};

-- Adds to a payload what a worker must know about the job's unique key. `until` is in the words of enqueue_job.
create or replace function {schema}.with_key(body jsonb, held bytea, until text) returns jsonb
language plpgsql stable
set search_path = pg_catalog, pg_temp
as {quote}
begin
  if until = 'started' then
    -- Makes the worker wait for the key's producers before it starts the job.
    return coalesce(body, '{}') || jsonb_build_object('barrier', encode(held, 'hex'));
  elsif until in ('in_turn', 'replaced') then
    return coalesce(body, '{}') || jsonb_build_object('turn', jsonb_build_object('key', encode(held, 'hex'), 'replaced', until = 'replaced'));
  end if;
  return body;
end
{quote};

-- Enqueues one job, for the functions below. It writes the row itself, because check_job has just found the lane, and store_jobs
-- would slow down every call.
--
-- Only v063's enqueue_job passes a unique key as `held`, and one of its calls may be waiting for that key during the migration.
create or replace function {schema}.insert_job(
  queue        text,
  kind         text,
  args         jsonb,
  priority     int,
  run_at       timestamptz,
  max_attempts int,
  shard        int,
  metadata     jsonb,
  tags         text[],
  deadline     interval default null,
  held         bytea default null,
  until        text default null
) returns bigint
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
declare
  states  bigint;
  kept    bytea;
  checked record;
  body    jsonb;
  lane    bigint;
  job     bigint;
  -- An assignment is cheaper than PERFORM.
  unused  text;
begin
  checked := {schema}.check_job(insert_job.queue, insert_job.kind, insert_job.args, insert_job.priority, insert_job.run_at,
                                insert_job.max_attempts, insert_job.shard, insert_job.metadata, insert_job.tags, insert_job.deadline);
  lane := checked.lane;
  body := checked.body;
  if held is not null then
    body := {schema}.with_key(body, held, until);
    states := array_position(array['started', 'in_turn', 'done'], coalesce(until, 'done'));
    kept := case when states is not null then held end;
  end if;
  if insert_job.run_at > now() then
    insert into {schema}.deferred_jobs (lane_id, run_at, kind, args, max_attempts, payload, unique_key, unique_states)
    values (lane, insert_job.run_at, insert_job.kind, insert_job.args, insert_job.max_attempts, body, kept, states)
    returning job_id into job;
  else
    unused := {schema}.begin_announcing();
    insert into {schema}.ready_entries
           (ready_slot, ready_generation, lane_id, kind, args, max_attempts, payload, unique_key, unique_states)
    -- A past instant means now, which is the default.
    select s.current_slot, s.generation, lane, insert_job.kind, insert_job.args, insert_job.max_attempts, body, kept, states
      from {schema}.queue_ring_state s
    returning job_id into job;
    if job is null then
      raise exception '%', {schema}.damage_message() using errcode = '55000';
    end if;
    unused := set_config('awa.announcing', '', true);
  end if;
  return job;
end
{quote};

-- PL/pgSQL, as v026 created it. Versions of this file up to 8 defined it in SQL. Replacing that definition is safe, because the
-- planner inlines it: no running statement calls it. It needs no search path, and setting one would cost time on every call.
create or replace function {schema}.enqueue(
  queue        text,
  kind         text,
  args         jsonb default '{}',
  priority     int default {PRIORITY_DEFAULT},
  run_at       timestamptz default null,
  max_attempts int default {ATTEMPTS_DEFAULT},
  shard        int default 0,
  metadata     jsonb default null,
  tags         text[] default null
) returns bigint
language plpgsql volatile
as {quote}
begin
  return {schema}.insert_job(enqueue.queue, enqueue.kind, enqueue.args, enqueue.priority, enqueue.run_at, enqueue.max_attempts,
                             enqueue.shard, enqueue.metadata, enqueue.tags);
end
{quote};
comment on function {schema}.enqueue(text, text, jsonb, int, timestamptz, int, int, jsonb, text[]) is
  'Enqueues one job in the caller''s transaction and returns its id. Producers never wait for one another.';

-- A JSON document as text, with the members of each object by name. For the digest of jobs, the library makes the same of the
-- text that it has; `jsonb` doesn't know how a number was spelled.
create or replace function {schema}.digest_text(document jsonb) returns text
language plpgsql immutable
set search_path = pg_catalog, pg_temp
as {quote}
begin
  return case jsonb_typeof(digest_text.document)
    when 'object' then (
      select format('{%s}', string_agg(to_json(m.key)::text || ':' || m.said, '' order by m.key collate "C"))
        from (select e.key, case when jsonb_typeof(e.value) in ('object', 'array') then {schema}.digest_text(e.value)
                                 else e.value::text end as said
                from jsonb_each(digest_text.document) as e) as m)
    when 'array' then (
      select format('[%s]', string_agg(m.said || ',', '' order by m.place))
        from (select e.place, case when jsonb_typeof(e.value) in ('object', 'array') then {schema}.digest_text(e.value)
                                   else e.value::text end as said
                from jsonb_array_elements(digest_text.document) with ordinality as e (value, place)) as m)
    else digest_text.document::text
  end;
end
{quote};

create or replace function {schema}.enqueue_job(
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
  control constant text := E'[\\u0001-\\u001F\\u007F-\\u009F\\u2028\\u2029]';
  length  constant bigint := extract(epoch from enqueue_job.period) * 1000000;
  -- As the library computes them; NULL without a key or a token.
  held    constant bytea := sha256(convert_to(enqueue_job.kind || chr(10) || enqueue_job.key, 'UTF8'));
  once    constant bytea := sha256(convert_to(chr(10) || enqueue_job.token, 'UTF8'));
  -- The rows of job_keys that a key with a period needs: see period_rows.
  taken   bytea;
  also    bytea;
  checked record;
  later   timestamptz;
  -- As enqueue_with_key returns them.
  ids     bigint[];
  known   bytea;
  digest  bytea;
  wrong   text;
  unused  text;
  seqscan text;
begin
  wrong := case
    when enqueue_job.queue is null then 'queue must not be null'
    when enqueue_job.kind is null then 'kind must not be null'
    when enqueue_job.key = '' then 'key must not be empty'
    when octet_length(enqueue_job.key) > {KEY_BYTES_MAX} then
      format('key is %s bytes long; at most {KEY_BYTES_MAX} are allowed', octet_length(enqueue_job.key))
    when enqueue_job.key ~ control then 'key holds a control character'
    when enqueue_job.token = '' then 'token must not be empty'
    when octet_length(enqueue_job.token) > {KEY_BYTES_MAX} then
      format('token is %s bytes long; at most {KEY_BYTES_MAX} are allowed', octet_length(enqueue_job.token))
    when enqueue_job.token ~ control then 'token holds a control character'
    when enqueue_job.until not in ('started', 'in_turn', 'replaced', 'done', 'period', 'forever') then
      'until must be started, in_turn, replaced, done, period or forever'
    when (enqueue_job.until is not distinct from 'period') <> (length is not null) then
      'period must be given where until is period, and only there'
    when enqueue_job.until is not null and enqueue_job.key is null then 'until says how long a key is held: give a key, too'
    when length not between {KEY_PERIOD_MIN_US} and {DELAY_MAX_US} then
      format('period is %s; it must lie between a second and a century', enqueue_job.period)
  end;
  if wrong is not null then
    raise exception '%', wrong using errcode = '22023';
  end if;
  if (held is not null or once is not null)
     and current_setting('transaction_isolation') not in ('read committed', 'read uncommitted') then
    raise exception '% needs a read committed transaction, and this one is %',
      case when held is not null then 'a job with a unique key' else 'an enqueue with a token' end,
      current_setting('transaction_isolation') using errcode = '25001';
  end if;

  if once is not null then
    -- The digest writes the args out.
    wrong := {schema}.json_problem('args', enqueue_job.args, {ARGS_BYTES_MAX}, 0);
    if wrong is not null then
      raise exception '%', wrong using errcode = '22023';
    end if;
    digest := sha256(convert_to(enqueue_job.kind || chr(10) || enqueue_job.queue || chr(10), 'UTF8') || coalesce(held, '')
                     || convert_to({schema}.digest_text(enqueue_job.args) || chr(10), 'UTF8'));
  end if;
  -- Its time may end between the two questions.
  while once is not null and exists (select from {schema}.take_keys(array[once], 5000)) loop
    -- PostgreSQL 18 caches the plans of SQL functions.
    seqscan := current_setting('enable_seqscan');
    perform set_config('enable_seqscan', 'off', true);
    select t.digest, t.jobs[1] into known, job_id from {schema}.read_token(once) as t;
    -- An assignment, unlike PERFORM, leaves FOUND unchanged.
    seqscan := set_config('enable_seqscan', seqscan, true);
    if found and known is distinct from digest then
      raise exception 'token has enqueued other jobs in the last {TOKEN_LASTS_HOURS} hours: give each call a token of its own, and repeat it with the same jobs'
        using errcode = '22023';
    elsif found then
      outcome := 'repeated';
      return;
    end if;
  end loop;
  if held is not null and length is null then
    checked := {schema}.check_job(enqueue_job.queue, enqueue_job.kind, enqueue_job.args, enqueue_job.priority, enqueue_job.run_at,
                                  enqueue_job.max_attempts, enqueue_job.shard, enqueue_job.metadata, enqueue_job.tags, enqueue_job.deadline);
    later := case when enqueue_job.run_at > now() then enqueue_job.run_at end;
    if later is null and not exists (select from {schema}.queue_ring_state) then
      raise exception '%', {schema}.damage_message() using errcode = '55000';
    end if;
    unused := {schema}.begin_announcing();
    ids := {schema}.enqueue_with_key(
      checked.lane, enqueue_job.kind, enqueue_job.args, enqueue_job.max_attempts::smallint,
      {schema}.with_key(checked.body, held, enqueue_job.until), later, held,
      case enqueue_job.until when 'in_turn' then 'turn' when 'replaced' then 'newest' when 'forever' then 'time'
                             else coalesce(enqueue_job.until, 'done') end, 5000, true);
    unused := set_config('awa.announcing', '', true);
    job_id := ids[1];
    outcome := case when ids[2] is null then 'exists' else 'new' end;
  else
    if length is not null then
      select p.taken[1], p.also[1] into taken, also from {schema}.period_rows(array[held], array[length], array[enqueue_job.run_at]) as p;
      select h.job_id into job_id from {schema}.take_keys(array[taken], 5000) as h;
      if also is not null and job_id is null then
        select h.job_id into job_id from {schema}.take_keys(array[also], 5000) as h;
      end if;
    end if;
    outcome := case when job_id is null then 'new' else 'exists' end;
    if job_id is null then
      job_id := {schema}.insert_job(
        enqueue_job.queue, enqueue_job.kind, enqueue_job.args, enqueue_job.priority, enqueue_job.run_at, enqueue_job.max_attempts,
        enqueue_job.shard, enqueue_job.metadata, enqueue_job.tags, enqueue_job.deadline);
      if taken is not null then
        perform {schema}.hold_keys(array_agg(k.key), array_agg(enqueue_job.job_id), array_agg(l.lane_id), array_agg(text 'time'), array_agg(length))
           from {schema}.queue_lanes l
          cross join (values (taken), (also)) as k (key)
          where l.queue = enqueue_job.queue and l.priority = enqueue_job.priority and l.enqueue_shard = enqueue_job.shard
            and k.key is not null;
      end if;
    else
      -- Whether a job is accepted must not depend on who holds its key.
      checked := {schema}.check_job(enqueue_job.queue, enqueue_job.kind, enqueue_job.args, enqueue_job.priority, enqueue_job.run_at,
                                    enqueue_job.max_attempts, enqueue_job.shard, enqueue_job.metadata, enqueue_job.tags, enqueue_job.deadline);
    end if;
  end if;
  if once is not null then
    perform {schema}.keep_token(once, digest, {TOKEN_LASTS_US}, array[enqueue_job.job_id]);
  end if;
end
{quote};
comment on function {schema}.enqueue_job(
  text, text, jsonb, text, text, interval, interval, int, timestamptz, int, int, jsonb, text[], text
) is
  'Enqueues a job with all that a job can have, and tells whether it is new, or exists because of its unique key or the token. Give arguments by name.';

{expiry_functions}

{halt_functions}

create or replace function {schema}.enqueue_once(
  token        text,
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
  out job_id   bigint,
  out outcome  text
)
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
begin
  if enqueue_once.token is null then
    raise exception 'token must not be null' using errcode = '22023';
  end if;
  select j.job_id, j.outcome into job_id, outcome
    from {schema}.enqueue_job(
      enqueue_once.queue, enqueue_once.kind, enqueue_once.args, enqueue_once.key, enqueue_once.until, enqueue_once.period,
      enqueue_once.deadline, enqueue_once.priority, enqueue_once.run_at, enqueue_once.max_attempts, enqueue_once.shard,
      enqueue_once.metadata, enqueue_once.tags, enqueue_once.token) as j;
end
{quote};
comment on function {schema}.enqueue_once(
  text, text, text, jsonb, text, text, interval, interval, int, timestamptz, int, int, jsonb, text[]
) is
  'Enqueues a job unless the same call was made with this token in the last {TOKEN_LASTS_HOURS} hours: then the outcome is repeated, and the job is that of the first call.';

create or replace function {schema}.enqueue_keyed(
  queue        text,
  kind         text,
  key          text,
  args         jsonb default '{}',
  until        text default 'done',
  period       interval default null,
  priority     int default {PRIORITY_DEFAULT},
  run_at       timestamptz default null,
  max_attempts int default {ATTEMPTS_DEFAULT},
  shard        int default 0,
  metadata     jsonb default null,
  tags         text[] default null,
  out job_id   bigint,
  out is_new   boolean
)
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
begin
  if enqueue_keyed.key is null then
    raise exception 'key must not be null' using errcode = '22023';
  end if;
  select j.job_id, j.outcome = 'new' into job_id, is_new
    from {schema}.enqueue_job(
      enqueue_keyed.queue, enqueue_keyed.kind, enqueue_keyed.args, enqueue_keyed.key, coalesce(enqueue_keyed.until, ''),
      enqueue_keyed.period, null, enqueue_keyed.priority, enqueue_keyed.run_at, enqueue_keyed.max_attempts, enqueue_keyed.shard,
      enqueue_keyed.metadata, enqueue_keyed.tags) as j;
end
{quote};
comment on function {schema}.enqueue_keyed(text, text, text, jsonb, text, interval, int, timestamptz, int, int, jsonb, text[]) is
  'Enqueues a job unless another one of its kind has the unique key, and tells which job has it. Waits for others that enqueue the same key. Several calls in one transaction should be in the order of their keys.';

-- Client::declare_queue for migration tools, with the same checks and messages. A test compares them.
create or replace function {schema}.declare_queue(queue text, shards int default 1) returns int
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
#variable_conflict use_column
declare
  wrong constant text := case
    when declare_queue.queue is null then 'queue must not be null'
    when declare_queue.queue = '' then 'queue must not be empty'
    when octet_length(declare_queue.queue) > {NAME_BYTES_MAX} then
      format('queue is %s bytes long; at most {NAME_BYTES_MAX} are allowed', octet_length(declare_queue.queue))
    when declare_queue.queue ~ E'[\\u0001-\\u001F\\u007F-\\u009F\\u2028\\u2029]'
     and not exists (select from {schema}.queue_lanes l where l.queue = declare_queue.queue) then 'queue holds a control character'
    when declare_queue.shards is null then 'shards must not be null'
    when declare_queue.shards not between 1 and {SHARDS_MAX} then format('shards is %s; it must lie between 1 and {SHARDS_MAX}', declare_queue.shards)
  end;
  seqscan constant text := current_setting('enable_seqscan');
begin
  if wrong is not null then
    raise exception '%', wrong using errcode = '22023';
  end if;
  perform {schema}.await_standby();
  -- At SERIALIZABLE, checking a lane's foreign key by a scan would lock all queues. The session keeps that plan for every level.
  perform set_config('enable_seqscan', 'off', true);
  -- A new queue needs no read, whose predicate lock would conflict with the declaration of any other queue.
  if current_setting('transaction_isolation') = 'serializable' then
    declare
      waits  constant text := current_setting('lock_timeout');
      is_new boolean;
    begin
      perform set_config('lock_timeout', '10ms', true);
      with declared as (
        insert into {schema}.queues (queue, shards) values (declare_queue.queue, declare_queue.shards) on conflict do nothing returning queue
      )
      insert into {schema}.queue_lanes (queue, priority, enqueue_shard)
      select d.queue, p.priority, s.shard
        from declared d
       cross join generate_series(1, {PRIORITY_MAX}) as p (priority)
       cross join unnest(array(select generate_series(0, declare_queue.shards - 1))) as s (shard)
       order by p.priority, s.shard
          on conflict (queue, priority, enqueue_shard) do nothing;
      is_new := found;
      perform set_config('lock_timeout', waits, true);
      if is_new then
        perform set_config('enable_seqscan', seqscan, true);
        return declare_queue.shards;
      end if;
    exception when serialization_failure or lock_not_available then
      -- Another transaction has changed this queue, which matters only if the statements below change it too.
      null;
    end;
  end if;
  -- Rows that exist are neither written nor locked.
  insert into {schema}.queues as q (queue, shards)
  select declare_queue.queue, declare_queue.shards
   where not exists (select from {schema}.queues o where o.queue = declare_queue.queue and o.shards >= declare_queue.shards)
      on conflict (queue) do update set shards = greatest(q.shards, excluded.shards);
  insert into {schema}.queue_lanes (queue, priority, enqueue_shard)
  select declare_queue.queue, p.priority, s.shard
    from generate_series(1, {PRIORITY_MAX}) as p (priority)
   cross join unnest(array(select generate_series(0, declare_queue.shards - 1))) as s (shard)
   where not exists (select from {schema}.queue_lanes o
                      where o.queue = declare_queue.queue and o.priority = p.priority and o.enqueue_shard = s.shard)
   order by p.priority, s.shard
      on conflict (queue, priority, enqueue_shard) do nothing;
  if exists (select from {schema}.removed_queues r where r.queue = declare_queue.queue) then
    delete from {schema}.removed_queues r where r.queue = declare_queue.queue;
  end if;
  perform set_config('enable_seqscan', seqscan, true);
  return (select max(l.enqueue_shard) + 1 from {schema}.queue_lanes l where l.queue = declare_queue.queue);
end
{quote};
comment on function {schema}.declare_queue(text, int) is
  'Creates a queue, or adds shards to it, and returns its number of shards. Idempotent; shards are never removed.';

-- Requests to cancel and retry jobs: stored in the caller's transaction, and run by a worker after its COMMIT. They take no
-- lock that others wait for, and run with the rights of their owner, so that a role needs no other right.
create or replace function {schema}.cancel(job bigint, grace interval default '10 s') returns bigint
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
declare
  request bigint;
  wrong   constant text := case
    when cancel.job is null then 'job must not be null'
    when cancel.grace is null then 'grace must not be null'
    when cancel.grace not between '0 s' and '100 years' then
      format('grace is %s; it must lie between 0 s and a century', cancel.grace)
  end;
begin
  if wrong is not null then
    raise exception '%', wrong using errcode = '22023';
  end if;
  insert into {schema}.requests (verb, job_id, grace_us, is_deliberate)
  values ('cancel', cancel.job, extract(epoch from cancel.grace) * 1000000, true)
  returning request_id into request;
  return request;
end
{quote};
comment on function {schema}.cancel(bigint, interval) is
  'Requests in the caller''s transaction that a job is cancelled, and returns the request''s number. Once the transaction has committed, a job that waits does not begin; one that runs has the grace to end.';

create or replace function {schema}.retry(job bigint) returns bigint
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
declare
  request bigint;
begin
  if retry.job is null then
    raise exception 'job must not be null' using errcode = '22023';
  end if;
  insert into {schema}.requests (verb, job_id) values ('retry', retry.job) returning request_id into request;
  return request;
end
{quote};
comment on function {schema}.retry(bigint) is
  'Requests in the caller''s transaction that a failed or cancelled job is tried again, and returns the request''s number.';

-- For a job that ran, the stored outcome is `stopping` and the job's number: what became of it is looked up.
create or replace function {schema}.request_outcome(request bigint) returns text
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
declare
  seqscan  constant text := current_setting('enable_seqscan');
  answer   text;
  stopping bigint;
  is_asked boolean;
  state    text;
begin
  perform set_config('enable_seqscan', 'off', true);
  if not exists (select from {schema}.requests r where r.request_id = request_outcome.request) then
    answer := coalesce((select o.outcome from {schema}.request_outcomes o where o.request_id = request_outcome.request), 'unknown');
  end if;
  stopping := substring(answer from '^stopping ([0-9]+)$');
  if stopping is not null and current_setting('transaction_isolation') not in ('read committed', 'read uncommitted') then
    answer := 'stopping';
  elsif stopping is not null then
    -- In this order: the end of an attempt removes the request to cancel it.
    is_asked := exists (select from {schema}.cancel_requests c where c.job_id = stopping);
    state := coalesce({schema}.job_state(stopping), 'not_found');
    answer := case when is_asked and state in ('running', 'waiting_external') then 'stopping' else state end;
  end if;
  perform set_config('enable_seqscan', seqscan, true);
  return answer;
end
{quote};
comment on function {schema}.request_outcome(bigint) is
  'The outcome of a request: null while it waits; retried; stopping, while a job that ran is being cancelled; the state in which the job was left otherwise, such as cancelled, completed or failed; key_taken, for a retry while another job has the unique key; not_found; refused, if PostgreSQL refuses the change because of the job''s data; unknown after a day.';

{promise_functions}

{schedule_functions}

{removal_functions}

{replication_functions}

{dump_guard}

{limit_functions}

{rate_functions}

{cached_functions}

{previous_release}

-- Owners and privileges of the functions, as sqlgen/sql/leaf/own_functions.sql lists them.
do {quote}
declare
  existing constant oid[] := pg_catalog.current_setting('awa.existing_functions');
  owner    constant regrole :=
    (select c.relowner from pg_catalog.pg_class c where c.oid = pg_catalog.format('%I.ready_entries', {schema_name})::pg_catalog.regclass);
  own      oid[];
  entry    record;
  grantee  text;
begin
  for entry in
    with granted as materialized (
      {table_grants}
       union
      -- The privileges of these predefined roles are in no table's list. They count for members that may execute a function by name.
      select a.grantee, r.privilege || ' ' || c.relname
        from (select distinct a.grantee from pg_catalog.pg_proc p cross join pg_catalog.aclexplode(p.proacl) as a
               where p.oid = any (existing) and a.grantee not in (0, p.proowner, owner)) as a
        join (values ('pg_read_all_data', 'select'), ('pg_write_all_data', 'insert')) as r (role, privilege)
          on pg_catalog.pg_has_role(a.grantee, r.role, 'usage')
        join pg_catalog.pg_class c on c.relnamespace = pg_catalog.to_regnamespace(pg_catalog.quote_ident({schema_name})))
    select f.*, p.proowner,
           array(select distinct case when g.grantee = 0 then 'public' else g.grantee::pg_catalog.regrole::text end
                   from granted g where g.privilege = any (f.implied_by)) as grantees,
           -- Numbered migrations create these three, and grant them to no role by name.
           p.oid <> all (existing) or p.proname in ('can_be_read', 'older_protocol', 'tell_rotation') as is_new
      from ({own_functions}) as f
      join pg_catalog.pg_proc p on p.oid = f.function
  loop
    own := own || entry.function::oid;
    -- They belong to the installation's owner, also if a superuser migrates: some run with the privileges of their owner, and only
    -- an owner can replace them later.
    if entry.proowner <> owner then
      execute pg_catalog.format('alter routine %s owner to %s', entry.function, owner);
    end if;
    continue when not entry.is_new;
    if entry.for_public = 'never' then
      execute pg_catalog.format('revoke execute on function %s from public', entry.function);
    end if;
    foreach grantee in array entry.grantees loop
      execute pg_catalog.format('grant execute on function %s to %s', entry.function, grantee);
    end loop;
  end loop;

  -- Those who may run a function may run the ones that it calls, also if new functions are nobody's by the database's default.
  for entry in
    select distinct called.oid::pg_catalog.regprocedure as function,
           case when a.grantee = 0 then 'public' else a.grantee::pg_catalog.regrole::text end as grantee
      from pg_catalog.pg_proc p
     cross join lateral pg_catalog.aclexplode(coalesce(p.proacl, pg_catalog.acldefault('f', p.proowner))) as a
      join pg_catalog.pg_proc called on called.oid = any (own)
       and called.proname in ('insert_job', 'enqueue_job', 'enqueue_expiring', 'expiry_of', 'digest_text', 'announce_job', 'with_key',
                              'enqueue_with_key')
     where p.oid = any (own) and p.proname in ('enqueue', 'enqueue_keyed', 'enqueue_once') and a.grantee <> called.proowner
  loop
    execute pg_catalog.format('grant execute on function %s to %s', entry.function, entry.grantee);
  end loop;
end
{quote};

{restrict_functions}

-- The function has its owner by now, who must own the view too.
do {quote}
begin
  if pg_catalog.to_regclass(pg_catalog.format('%I.dump_guard', {schema_name})) is null then
    perform {schema}.fail_older_dumps();
  end if;
end
{quote};

-- This comes last, because its wake-ups leave pending trigger events, with which their table cannot be altered.
{conversions}
