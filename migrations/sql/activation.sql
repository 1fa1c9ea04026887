-- Activation (docs/internals/storage.md#activation). Part of functions.sql, whose rules apply.

-- The default of the `protocol` columns, which only older programs evaluate. It is volatile, so its snapshot is newer than
-- the claim's: a claim that sees a job using a feature also sees the marker. Older workers would blame the job for an error
-- of class 22, 23 or 54.
create or replace function {schema}.older_protocol() returns smallint
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
begin
  if exists (select from {schema}.activations) then
    raise exception 'this installation uses features of a newer release: upgrade this program, or run `awa deactivate`'
      using errcode = '55000';
  end if;
  return null;
end
{quote};

-- Dropping that function also drops the defaults, which would admit older workers without any error.
do {quote}
declare
  unguarded regclass;
begin
  for unguarded in
    select c.oid
      from pg_catalog.pg_class c
      join pg_catalog.pg_attribute a on a.attrelid = c.oid and a.attname = 'protocol' and not a.atthasdef
     where c.relnamespace = pg_catalog.to_regnamespace(pg_catalog.quote_ident({schema_name}))
       and c.relname in ('leadership', 'lease_claim_batches', 'workers')
     order by c.relname
  loop
    execute pg_catalog.format('alter table %s alter column protocol set default %I.older_protocol()', unguarded, {schema_name});
    grant execute on function {schema}.older_protocol() to public;
  end loop;
end
{quote};

-- An older worker that was unresponsive during activation still has its row. Without heartbeats it reports that it is not ready.
create or replace function {schema}.reject_older_heartbeat() returns trigger
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
begin
  perform {schema}.older_protocol();
  return null;
end
{quote};
do {quote}
begin
  if not exists (select from pg_catalog.pg_trigger t
                  where t.tgrelid = pg_catalog.format('%I.workers', {schema_name})::pg_catalog.regclass
                    and t.tgname = 'reject_older_heartbeat') then
    create trigger reject_older_heartbeat after update on {schema}.workers for each row
      when (new.protocol is null and new.beat_at operator(pg_catalog.>) old.beat_at)
      execute function {schema}.reject_older_heartbeat();
  end if;
end
{quote};

-- Activates the installation. Every transaction that adds something to activation_blockers() must call this.
--
-- Reading the table locks it against deactivate() until the transaction ends. deactivate() truncates, so an old snapshot
-- never sees a marker that was removed; it may miss a marker and add another, which is harmless.
create or replace function {schema}.activate() returns void
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
declare
  seen_at timestamptz;
  older   text[];
  seqscan text;
  is_seen boolean;
begin
  if current_setting('transaction_isolation') = 'serializable'
     and pg_relation_size(format('%I.activations', {schema_name})) <= current_setting('block_size')::int then
    -- A scan would lock the whole table against other first uses: see probe_promise. A page has 291 rows at most.
    seqscan := current_setting('enable_seqscan');
    perform set_config('enable_seqscan', 'off', true);
    for item in 1 .. 291 loop
      is_seen := exists (select from {schema}.activations a where a.ctid = format('(0,%s)', item)::tid);
      exit when is_seen;
    end loop;
    perform set_config('enable_seqscan', seqscan, true);
  else
    is_seen := exists (select from {schema}.activations);
  end if;
  if is_seen then
    return;
  end if;
  -- A transaction's snapshot shows the heartbeats of the time when it began.
  seen_at := case when current_setting('transaction_isolation') = 'read committed' then clock_timestamp() else now() end;
  older := array(select 'the leader'
                   from {schema}.leadership l
                  where l.expires_at > seen_at and (l.protocol is null or l.version_holder is distinct from l.holder))
        || array(select format('process %s on %s', w.process_id, left(w.host, 255))
                   from {schema}.workers w
                  where w.protocol is null and w.beat_at > seen_at - {SILENT_AFTER_US} * interval '1 microsecond'
                  order by w.host collate "C", w.process_id);
  if cardinality(older) > 0 then
    -- Programs recognise the code, and read the list after the colon.
    raise exception 'programs of an older release are running: %',
      array_to_string(older[:10], ', ') || coalesce(' and ' || nullif(greatest(cardinality(older) - 10, 0), 0) || ' more', '')
      using errcode = 'AWA10', hint = 'Upgrade or stop them before using this feature.';
  end if;
  insert into {schema}.activations (protocol) values ({PROTOCOL});
  -- One run of the migrations records one time, so this is true only of an installation that began at v044 or earlier.
  if (select min(m.applied_at) <> max(m.applied_at) from {schema}.schema_migrations m where m.version <= 45) then
    -- Programs recognise the code, and log the message.
    raise notice 'this transaction activates the installation in schema "%": once it commits, workers of schema v044 cannot run until `awa deactivate`',
      {schema_name} using errcode = 'AWA11';
  end if;
end
{quote};

-- Counts what older workers would mishandle. It is one statement, so a use that moves between tables is never missed.
-- World::activation_blockers has the same list.
create or replace function {schema}.activation_blockers() returns table (feature text, uses bigint)
language plpgsql volatile
set search_path = pg_catalog, pg_temp set jit = off
as {quote}
begin
  return query
  select b.feature, b.uses
    from (values
      ('carried attempts', (select count(*) from ({open_carried}) as c)),
      ('extended attempts', (select count(*) from {schema}.leases)),
      ('schedules that skip overlapping runs', (select count(*) from {schema}.schedules s where s.skip_overlap)),
      ('schedules with failure hooks', (select count(*) from {schema}.schedules s where s.job_options -> 'on_failure' is not null)),
      ('workers with a longer heartbeat timeout', (select count(*) from {schema}.workers w where w.lease_us is not null)),
      ('queues with limits', (select count(*) from {schema}.queue_limits q where not q.is_removed)),
      ('jobs held back by limits', (select count(*) from {schema}.deferred_jobs d where d.run_at = '10000-01-01 00:00:00+00')),
      ('tracked jobs or jobs with steps', (select count(*) from {schema}.live_jobs j
                               where (select exists (select from {schema}.promises))
                                 and exists (select from {schema}.promises p where p.job_id = j.job_id and p.name = '')))
    ) as b (feature, uses)
   where b.uses > 0;
end
{quote};

-- Admits older workers again, unless a feature is in use. Returns whether the installation was activated, and the blockers.
--
-- The lock waits for every transaction that has called activate(), so the check sees what they stored. Later calls queue
-- behind it, so it gives up before their own timeouts.
create or replace function {schema}.deactivate(out was_activated boolean, out features text[], out uses bigint[])
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp set lock_timeout = '250ms'
as {quote}
begin
  if current_setting('transaction_isolation') <> 'read committed' then
    raise exception 'deactivate needs a read committed transaction' using errcode = '25001';
  end if;
  -- The check can scan a large backlog, so it first runs without the lock.
  for locks in 0 .. 1 loop
    if locks = 1 then
      lock table {schema}.activations in access exclusive mode;
    end if;
    select coalesce(array_agg(b.feature order by b.feature collate "C"), '{}'),
           coalesce(array_agg(b.uses order by b.feature collate "C"), '{}')
      into features, uses
      from {schema}.activation_blockers() as b;
    exit when cardinality(features) > 0;
  end loop;
  was_activated := exists (select from {schema}.activations);
  if was_activated and cardinality(features) = 0 then
    truncate {schema}.activations;
    -- The limits were removed for a rollback, so an unchanged declaration must apply again after the next upgrade.
    delete from {schema}.declared_limits d where d.queue is not null;
  end if;
end
{quote};
