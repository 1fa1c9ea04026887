-- Promises (docs/internals/promises.md). Part of functions.sql, whose rules apply. The functions that producers call run with
-- their owner's privileges and find rows only by handle, so a producer still cannot read other jobs.

-- At SERIALIZABLE, searching an index takes a predicate lock on its page, and every transaction that tracks a job writes to the last
-- page. Unrelated transactions would then abort one another. ON CONFLICT searches without a predicate lock, and a read by address
-- locks only its row.
--
-- Returns the address of a job's registration or, given its secret, of a signal. Nothing stays written or locked. A missing row gets an
-- address beyond the table. NULL means that the caller must search the index: at other isolation levels, or if the row is being changed.
create or replace function {schema}.probe_promise(job bigint, signal uuid) returns tid
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
declare
  address tid;
begin
  if job is null or current_setting('transaction_isolation') <> 'serializable' or current_setting('transaction_read_only') = 'on' then
    return null;
  end if;
  begin
    perform set_config('awa.probed', '', true), set_config('lock_timeout', '10ms', true);
    if signal is null then
      insert into {schema}.promises as p (job_id, name, kind) values (job, '', 'job')
          on conflict (job_id, name) do update set value = null where set_config('awa.probed', p.ctid::text, true) is null;
    else
      insert into {schema}.promises as p (job_id, name, kind, secret) values (-1, signal::text, 'signal', signal)
          on conflict (secret) where kind = 'signal' do update set value = null where set_config('awa.probed', p.ctid::text, true) is null;
    end if;
    address := coalesce(nullif(current_setting('awa.probed'), ''), '(4294967294,1)');
    raise exception using errcode = 'AWA01', message = 'undoes the probe';
  exception when sqlstate 'AWA01' or serialization_failure or lock_not_available then
    return address;
  end;
end
{quote};

-- Finds the promise that a handle or a token names. All NULL if there is none. `address` is that of probe_promise. A job that
-- is being retried has its earlier outcome.
create or replace function {schema}.find_promise(
  handle text, out job_id bigint, out name text, out kind text, out secret uuid, out outcome text, out value jsonb,
  out deadline timestamptz, out address tid
)
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
declare
  part    constant text[] := regexp_match(handle, '^(job|batch|signal)_([0-9]{1,18})_([0-9a-f]{32})$');
  probed  constant tid := {schema}.probe_promise(part[2]::bigint, case when part[1] = 'signal' then part[3]::uuid end);
  promise record;
begin
  if probed is null then
    select p.* into promise from {schema}.promises p where p.job_id = part[2]::bigint and p.kind = part[1] and p.secret = part[3]::uuid;
  else
    select p.* into promise from {schema}.promises p where p.ctid = probed;
  end if;
  if promise.job_id = part[2]::bigint and promise.kind = part[1] and promise.secret = part[3]::uuid then
    select promise.job_id, promise.name, promise.kind, promise.secret, coalesce(promise.outcome, promise.earlier_outcome),
           promise.value, promise.deadline, probed
      into job_id, name, kind, secret, outcome, value, deadline, address;
  end if;
end
{quote};

create or replace function {schema}.promise_of(handle text, out job_id bigint, out name text, out kind text)
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
begin
  select f.job_id, f.name, f.kind into job_id, name, kind from {schema}.find_promise(handle) as f;
end
{quote};

-- Keeps a job's promises until the transaction ends: the sweep skips locked registrations. False if the job has none.
create or replace function {schema}.lock_registration(job bigint) returns boolean
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
declare
  probed constant tid := {schema}.probe_promise(job, null);
begin
  if probed is null then
    perform from {schema}.promises p where p.job_id = job and p.name = '' for key share;
  else
    perform from {schema}.promises p where p.ctid = probed for key share;
  end if;
  return found;
end
{quote};

-- Stores the outcomes of distinct jobs or batches, registering those that are not. A success is final; any other outcome
-- yields to that of a later attempt. A failure also enqueues the job's hook, whose watch gets it promoted at once. A
-- cancellation also cancels the job's attached children. Strict batches are judged here too.
create or replace function {schema}.settle_jobs(jobs bigint[], leases bigint[], outcomes text[], results jsonb[]) returns void
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan
as {quote}
declare
  tracked   bigint[];
  failed    bigint[];
  cancelled bigint[];
  batches   bigint[];
  parent    bigint;
  members   record;
begin
  with settled as (
    insert into {schema}.promises as p (job_id, name, kind, run_lease, outcome, value, settled_at, check_at, has_run_hook)
    select s.job, '', 'job', s.lease, s.outcome, s.value, statement_timestamp(),
           statement_timestamp() + {PROMISES_KEPT_US} * interval '1 microsecond', case when s.outcome <> 'completed' then false end
      from unnest(jobs, leases, outcomes, results) as s (job, lease, outcome, value)
     order by s.job
        on conflict (job_id, name) do update
       set run_lease = excluded.run_lease, outcome = excluded.outcome, value = excluded.value, settled_at = excluded.settled_at,
           earlier_outcome = null, has_run_hook = excluded.has_run_hook
     where p.outcome is null or p.outcome <> 'completed' and p.run_lease < excluded.run_lease
    returning p.job_id, p.outcome, p.secret, p.is_strict
  )
  select array_agg(s.job_id) filter (where s.secret is not null),
         array_agg(s.job_id) filter (where s.secret is not null and s.outcome <> 'completed'),
         array_agg(s.job_id) filter (where s.outcome = 'cancelled'),
         array_agg(s.job_id) filter (where s.is_strict and s.outcome = 'completed')
    into tracked, failed, cancelled, batches
    from settled s;
  if tracked is not null then
    insert into {schema}.wake_ups values (tracked);
  end if;
  foreach parent in array coalesce(batches, '{}') loop
    select count(*) as total, count(*) filter (where p.outcome is distinct from 'completed') as failed into members
      from {schema}.needs n
     cross join lateral (select p.outcome from {schema}.promises p where p.job_id = n.on_job and p.name = '' offset 0) as p
     where n.job_id = parent;
    if members.failed > 0 then
      update {schema}.promises p
         set outcome = 'failed', value = to_jsonb(format('%s of its %s members did not succeed', members.failed, members.total))
       where p.job_id = parent and p.name = '';
    else
      -- Its members were retried, so the dependants that only its failure cancelled can run, unless a hook may have compensated.
      insert into {schema}.requests (verb, job_id, is_deliberate)
      select 'retry', n.job_id, false from {schema}.needs n
       where n.on_job = parent and n.gates
         and (select p.body is not null and p.has_run_hook is not true and not {is_deliberate}
                from {schema}.promises p where p.job_id = n.job_id and p.name = '')
       order by n.job_id;
    end if;
  end loop;
  if cancelled is not null then
    -- Waits for members that are being added. track_jobs rejects later ones.
    perform from {schema}.promises b
     where b.job_id = any (array(select n.on_job from {schema}.needs n where n.job_id = any (cancelled) and n.child = 'attached'))
       and b.name = '' and b.kind = 'batch'
     order by b.job_id
       for no key update;
    {CancelChildren};
  end if;
  foreach parent in array coalesce(failed, '{}') loop
    with ended as materialized (
      select p.outcome, p.value from {schema}.promises p where p.job_id = parent and p.name = ''
    ),
    fired as (
      delete from {schema}.failure_hooks h
       where h.job_id = parent and (h.on_cancel or (select e.outcome from ended e) = 'failed')
      returning h.*
    ),
    recorded as (
      update {schema}.promises p set has_run_hook = true where p.job_id = parent and p.name = '' and exists (select from fired)
    ),
    enqueued as (
      insert into {schema}.deferred_jobs as d (lane_id, run_at, kind, args, max_attempts, payload)
      select h.lane_id, statement_timestamp(), h.kind, h.args, h.max_attempts,
             coalesce(h.payload, '{}')
               || jsonb_build_object('hook_of', jsonb_build_object('job', parent, 'state', e.outcome, 'error', e.value))
        from fired h cross join ended e
      returning d.job_id
    )
    insert into {schema}.watches (job_id, run_lease, on_job, on_name) select q.job_id, 0, parent, '' from enqueued q;
  end loop;
end
{quote};

-- Settles a tracked job that failed or was cancelled, whichever program ended it, and a cancelled job that has steps. A carried
-- row has the run lease that is already stored, so a prune neither waits here nor writes anything. It also counts restored jobs.
create or replace function {schema}.settle_ended_job() returns trigger
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
declare
  is_stopped boolean;
  kept       jsonb;
begin
  if exists (select from {schema}.promises p
              where p.job_id = new.job_id and p.name = ''
                and (p.outcome is null or p.outcome <> 'completed' and p.run_lease < new.run_lease)) then
    perform {schema}.begin_announcing();
    perform {schema}.settle_jobs(array[new.job_id], array[new.run_lease], array[new.state::text],
                                 array[to_jsonb(new.payload #>> '{errors,-1,error}')]);
    perform set_config('awa.announcing', '', true);
    update {schema}.promises p set is_in_doubt = d.is_in_doubt
      from (select nullif({job_in_doubt}, false) as is_in_doubt from (select new.job_id, new.payload) as j offset 0) as d
     where p.job_id = new.job_id and p.name = '' and p.is_in_doubt is distinct from d.is_in_doubt;
    if (select p.terms is null from {schema}.promises p where p.job_id = new.job_id and p.name = '') then
      perform {schema}.put_terms(
        new.job_id, new.lane_id, new.kind,
        coalesce(new.args, (select r.args from {schema}.ready_entries r
                             where r.ready_slot = new.ready_slot and r.lane_id = new.lane_id and r.lane_seq = new.lane_seq)),
        new.payload -> 'tags');
    end if;
    -- Cancelled rows are never carried, so a dependant that its parents stopped keeps its body here. Workers of every release
    -- give this error, and a parent may have been retried since they read its outcome.
    is_stopped := new.state = 'cancelled' and new.payload ->> 'tracked' = 'after' and (
      new.args is null and new.payload #>> '{errors,-1,error}' like 'it depends on %'
      or (select bool_and(p.outcome is not null) and bool_or(p.outcome <> 'completed')
            from {schema}.needs n
           cross join lateral (select p.outcome from {schema}.promises p where p.job_id = n.on_job and p.name = '' offset 0) as p
           where n.job_id = new.job_id and n.gates)
    );
    -- A job that needs this one may fail much later, and its repair then retries both. A prune carries such a failure instead.
    if is_stopped or new.state = 'cancelled' and exists (
      select from {schema}.needs n
       where n.on_job = new.job_id
         and (select o.outcome is distinct from 'completed' and (o.kind = 'job' or o.is_strict and o.outcome is distinct from 'cancelled')
                from {schema}.promises o where o.job_id = n.job_id and o.name = '')
    ) then
      if new.args is null then
        select r.max_attempts, r.created_at, r.args, r.unique_key, r.unique_states
          into new.max_attempts, new.created_at, new.args, new.unique_key, new.unique_states
          from {schema}.ready_entries r
         where r.ready_slot = new.ready_slot and r.ready_generation = new.ready_generation
           and r.lane_id = new.lane_id and r.lane_seq = new.lane_seq;
      end if;
      kept := jsonb_build_object('lane_id', new.lane_id, 'max_attempts', new.max_attempts, 'kind', new.kind, 'args', new.args,
                                 'payload', new.payload, 'unique_key', encode(new.unique_key, 'hex'), 'unique_states', new.unique_states,
                                 'has_steps', exists (select from {schema}.promises s where s.job_id = new.job_id and s.name > ''));
      update {schema}.promises p
         set enqueued_at = new.created_at, body = case when is_stopped then kept end,
             kept_body = case when is_stopped is not true then kept end
       where p.job_id = new.job_id and p.name = '' and new.args is not null;
    end if;
  -- RestoreDependants.sql of every release writes such a row. A carried row has older times, and a retried job has no kept body.
  elsif new.finalized_at = statement_timestamp() and new.run_at = new.finalized_at then
    if exists (select from {schema}.promises p
                where p.job_id = new.job_id and p.name = '' and (p.body is not null or p.kept_body is not null)) then
      -- It waits for no other restore. The key ascends, so a large restore doesn't reread the versions that it has replaced.
      update {schema}.queue_restored_counts c
         set last_seq = new.lane_seq, failed = c.failed + (new.state = 'failed')::int,
             cancelled = c.cancelled + (new.state = 'cancelled')::int
       where c.lane_id = new.lane_id
         and c.last_seq = (select o.last_seq from {schema}.queue_restored_counts o where o.lane_id = new.lane_id
                            order by o.last_seq desc limit 1 for update skip locked);
      if not found then
        insert into {schema}.queue_restored_counts (lane_id, last_seq, failed, cancelled)
        values (new.lane_id, new.lane_seq, (new.state = 'failed')::int, (new.state = 'cancelled')::int);
      end if;
      -- The next prune must carry a restored failure or drop it for good, like any other.
      update {schema}.promises p set kept_body = null, enqueued_at = null
       where p.job_id = new.job_id and p.name = '' and new.state = 'failed';
    end if;
  end if;
  return null;
end
{quote};
do {quote}
begin
  if not exists (select from pg_catalog.pg_trigger t
                  where t.tgrelid = pg_catalog.format('%I.done_entries', {schema_name})::pg_catalog.regclass
                    and t.tgname = 'settle_ended_job') then
    create trigger settle_ended_job after insert on {schema}.done_entries for each row
      when (new.state operator(pg_catalog.<>) 'completed' and new.payload operator(pg_catalog.?) 'tracked')
      execute function {schema}.settle_ended_job();
  end if;
  -- An untracked job can have children, but only if it has run.
  if not exists (select from pg_catalog.pg_trigger t
                  where t.tgrelid = pg_catalog.format('%I.done_entries', {schema_name})::pg_catalog.regclass
                    and t.tgname = 'settle_cancelled_job') then
    create trigger settle_cancelled_job after insert on {schema}.done_entries for each row
      when (new.state operator(pg_catalog.=) 'cancelled' and new.run_lease operator(pg_catalog.>) 0
            and (new.payload operator(pg_catalog.?) 'tracked') is not true)
      execute function {schema}.settle_ended_job();
  end if;
end
{quote};

-- Points each watch that has a settled promise of the woken jobs among its others at that promise, so that whoever serves the
-- wake-ups finds the watch. It waits for a locked watch, because the holder may not serve it.
create or replace function {schema}.redirect_watches() returns trigger
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan
as {quote}
declare
  woken constant bigint[] := array(select distinct unnest(t.job_ids) from taken t);
  watch record;
  due   record;
begin
  for watch in
    select w.job_id, w.other_jobs, w.other_names from {schema}.watches w where w.other_jobs && woken order by w.job_id
  loop
    select o.job_id, o.name into due
      from unnest(watch.other_jobs, watch.other_names) with ordinality as o (job_id, name, place)
     where o.job_id = any (woken)
       and (select p.outcome is not null from {schema}.promises p where p.job_id = o.job_id and p.name = o.name)
     order by o.place
     limit 1;
    continue when not found;
    -- A watch that was replaced meanwhile has its own wake-up.
    update {schema}.watches w set on_job = due.job_id, on_name = due.name, other_jobs = null, other_names = null
     where w.job_id = watch.job_id and (w.other_jobs, w.other_names) = (watch.other_jobs, watch.other_names);
  end loop;
  return null;
end
{quote};
do {quote}
begin
  if not exists (select from pg_catalog.pg_trigger t
                  where t.tgrelid = pg_catalog.format('%I.wake_ups', {schema_name})::pg_catalog.regclass
                    and t.tgname = 'redirect_watches') then
    create trigger redirect_watches after delete on {schema}.wake_ups referencing old table as taken
      execute function {schema}.redirect_watches();
  end if;
end
{quote};

-- Enqueues and registers jobs: see TrackJobs.sql. Every problem is found before the first job is stored.
create or replace function {schema}.track_jobs(
  lanes bigint[], kinds text[], args jsonb[], max_attempts smallint[], payloads jsonb[], run_at timestamptz[], roles text[],
  parents text[], batch text, key bytea, until text, period bigint, wait_ms bigint,
  out handle text, out follow_up text, out is_new boolean, out problem text, out xid xid8
)
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
as {quote}
#variable_conflict use_variable
declare
  never     constant timestamptz := '{RUN_AT_MAX}';
  check_at  constant timestamptz := statement_timestamp() + {PROMISE_CHECKED_AFTER_US} * interval '1 microsecond';
  depends   constant boolean := cardinality(parents) > 0;
  opens     constant boolean := batch in ('new', 'strict');
  -- Only a follow-up can deal with failed members, so a batch without one is always strict.
  is_strict constant boolean := batch = 'strict' or 'follow_up' <> all (roles);
  is_gate   boolean;
  needed    bigint[] := '{}';
  target    record;
  unique_job record;
  owner     bigint;
  waiter    bigint;
  jobs      bigint[];
  has_lanes boolean;
  -- Which of the arguments' entries are jobs rather than hooks, and their places.
  is_job    boolean[] := '{}';
  places    int[];
  -- New handles are built from these, because a search would take a predicate lock: see probe_promise.
  secret    uuid;
  secrets   uuid[];
begin
  foreach handle in array parents || case when not opens then batch end loop
    continue when handle is null;
    target := {schema}.find_promise(handle);
    if not {schema}.lock_registration(case when target.name = '' then target.job_id end) then
      problem := 'unknown';
      return;
    end if;
    if depends and target.kind = 'batch' then
      if target.address is null then
        select p.is_strict into is_gate from {schema}.promises p where p.job_id = target.job_id and p.name = '';
      else
        select p.is_strict into is_gate from {schema}.promises p where p.ctid = target.address;
      end if;
      if is_gate is not true then
        problem := 'tolerant';
        handle := target.job_id;
        return;
      end if;
    end if;
    needed := needed || target.job_id;
  end loop;
  if opens then
    insert into {schema}.promises as p (job_id, name, kind, secret, check_at, is_strict)
    values (nextval({position_seq}), '', 'batch', gen_random_uuid(), check_at, nullif(is_strict, false))
    returning p.job_id, p.secret into owner, secret;
    -- A batch begins by watching itself, which is always due.
    insert into {schema}.watches values (owner, null, owner, '');
    insert into {schema}.wake_ups values (array[owner]);
  elsif batch is not null then
    -- Settling the batch conflicts with this lock.
    select p.job_id, p.secret into owner, secret from {schema}.promises p
     where p.job_id = target.job_id and p.name = '' and p.kind = 'batch' and p.outcome is null for share;
    if not found or exists (
      select from {schema}.needs n
       where n.on_job = owner and n.child = 'attached'
         and (select p.outcome = 'cancelled' from {schema}.promises p where p.job_id = n.job_id and p.name = '')
    ) then
      problem := 'finished';
      return;
    end if;
  end if;

  if depends then
    run_at[1] := never;
  elsif 'follow_up' = any (roles) then
    run_at[array_position(roles, 'follow_up')] := never;
  end if;
  -- For a few jobs, a loop costs far less than starting a query.
  for place in 1 .. cardinality(roles) loop
    is_job[place] := roles[place] not in ('hook', 'cancel_hook');
    continue when not is_job[place];
    payloads[place] := coalesce(payloads[place], '{}')
                       || case when depends or roles[place] = 'follow_up' then '{"tracked": "after"}' else '{"tracked": true}'::jsonb end;
    places := places || place;
    secrets := secrets || gen_random_uuid();
  end loop;
  is_new := true;
  if key is not null then
    select * into unique_job
      from {schema}.enqueue_unique(lanes[:1], kinds[:1], args[:1], max_attempts[:1], payloads[:1], run_at[:1],
                                   array[key], array[until], array[period], null, null, null, '{}', wait_ms, true);
    if unique_job.isolation is not null then
      raise exception 'a unique key needs a read committed transaction, and this one is %', unique_job.isolation using errcode = '25001';
    end if;
    jobs := unique_job.jobs;
    is_new := unique_job.is_new[1];
  else
    jobs := array_remove({schema}.store_jobs(lanes, kinds, args, max_attempts, payloads, run_at, null, null, is_job), null);
  end if;

  if is_new then
    xid := pg_current_xact_id();
    insert into {schema}.promises (job_id, name, kind, secret, check_at, terms)
    select jobs[j.number], '', 'job', secrets[j.number], check_at,
           {schema}.search_terms((select l.queue from {schema}.queue_lanes l where l.lane_id = lanes[j.place]),
                                 kinds[j.place], args[j.place], payloads[j.place] -> 'tags')
      from unnest(places) with ordinality as j (place, number);
    if roles && array['hook', 'cancel_hook'] then
      -- As in store_jobs, a deleted lane fails the insert.
      has_lanes := not exists (select unnest(lanes) except select l.lane_id from {schema}.queue_lanes l where l.lane_id = any (lanes));
      insert into {schema}.failure_hooks (job_id, lane_id, max_attempts, on_cancel, kind, args, payload)
      select jobs[h.number], case when has_lanes then h.lane_id end, h.max_attempts, h.role = 'cancel_hook', h.kind, h.args, h.payload
        from (select u.*, count(*) filter (where u.role not in ('hook', 'cancel_hook')) over (order by u.place) as number
                from unnest(lanes, kinds, args, max_attempts, payloads, roles) with ordinality
                     as u (lane_id, kind, args, max_attempts, payload, role, place)) as h
       where h.role in ('hook', 'cancel_hook');
    end if;
    if depends then
      waiter := jobs[1];
    elsif 'follow_up' = any (roles) then
      waiter := jobs[cardinality(jobs)];
      needed := array[owner];
    end if;
    if owner is not null then
      insert into {schema}.needs select owner, j.job_id, true from unnest(jobs) as j (job_id) where j.job_id is distinct from waiter;
    end if;
    if waiter is not null then
      needed := array(select distinct n.job_id from unnest(needed) as n (job_id) order by 1);
      insert into {schema}.needs select waiter, n.job_id, true from unnest(needed) as n (job_id);
      insert into {schema}.watches values (waiter, 0, needed[1], '');
      insert into {schema}.wake_ups values (needed[:1]);
    end if;
  else
    secrets := array(select p.secret from {schema}.promises p where p.job_id = jobs[1] and p.name = '');
  end if;

  if owner is null then
    handle := 'job_' || jobs[1] || '_' || replace(secrets[1]::text, '-', '');
  else
    handle := 'batch_' || owner || '_' || replace(secret::text, '-', '');
    follow_up := 'job_' || waiter || '_' || replace(secrets[array_position(jobs, waiter)]::text, '-', '');
  end if;
  if handle is null then
    problem := 'untracked';
    handle := jobs[1];
  elsif roles[1] = 'dependent job' and not is_new and exists (
    select from unnest(needed) as u (parent)
     where (select p.outcome from {schema}.promises p where p.job_id = u.parent and p.name = '') is distinct from 'completed'
       and (select n.gates from {schema}.needs n where n.job_id = jobs[1] and n.on_job = u.parent) is not true
  ) then
    problem := 'other parents';
    handle := jobs[1];
  end if;
end
{quote};

-- Validates a job that is given as a JSON object.
create or replace function {schema}.read_job(
  job jsonb, role text,
  out lane_id bigint, out kind text, out args jsonb, out max_attempts smallint, out payload jsonb, out run_at timestamptz
)
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
declare
  allowed constant text[] := array['queue', 'kind', 'args', 'priority', 'max_attempts', 'shard', 'metadata', 'tags', 'deadline', 'expires_in']
    || case when role in ('job', 'member') then array['run_at'] end
    || case when role = 'follow-up' then array['on_success'] end
    || case when role = 'hook' then array['on_cancel'] else array['on_failure'] end;
  wrong text;
begin
  if jsonb_typeof(job) is distinct from 'object' then
    raise exception 'a % must be a JSON object, such as {"kind": "mail", "args": {}}', role using errcode = '22023';
  end if;
  select k.key into wrong from jsonb_object_keys(job) as k (key) where k.key <> all (allowed) order by 1;
  if wrong is not null then
    raise exception 'a % cannot have the field "%"; its fields are %', role, left(wrong, 100), array_to_string(allowed, ', ')
      using errcode = '22023';
  end if;
  -- The casts below would write any value out, and quote all of it in their errors.
  wrong := {schema}.json_problem('the JSON of a job''s settings', job - '{args,metadata,tags,on_failure}'::text[], 4 * {KEY_BYTES_MAX}, 0);
  if wrong is null and job -> 'tags' is not null then
    wrong := {schema}.json_problem('tags', job -> 'tags', {ARGS_BYTES_MAX}, 0);
  end if;
  if wrong is not null then
    raise exception '%', wrong using errcode = '22023';
  end if;
  run_at := case when (job ->> 'run_at')::timestamptz > now() then (job ->> 'run_at')::timestamptz end;
  kind := job ->> 'kind';
  args := coalesce(job -> 'args', '{}');
  select c.lane, c.body into lane_id, payload
    from {schema}.check_job(
      coalesce(job ->> 'queue', 'default'), kind, args, coalesce((job ->> 'priority')::int, {PRIORITY_DEFAULT}), run_at,
      coalesce((job ->> 'max_attempts')::int, {ATTEMPTS_DEFAULT}), coalesce((job ->> 'shard')::int, 0), nullif(job -> 'metadata', 'null'),
      case when job -> 'tags' <> 'null' then array(select jsonb_array_elements_text(job -> 'tags')) end, (job ->> 'deadline')::interval) as c;
  if job ->> 'expires_in' is not null then
    payload := coalesce(payload, '{}') || {schema}.expiry_of((job ->> 'expires_in')::interval, run_at);
  end if;
  max_attempts := coalesce((job ->> 'max_attempts')::int, {ATTEMPTS_DEFAULT});
end
{quote};

-- Calls track_jobs with jobs that are JSON objects, and notifies workers.
create or replace function {schema}.track_documents(
  jobs jsonb[], roles text[], parents text[], batch text, out handle text, out follow_up text
)
language plpgsql volatile
set search_path = pg_catalog, pg_temp set jit = off
as {quote}
declare
  given   record;
  problem text;
begin
  select coalesce(array_agg(r.lane_id order by d.place, d.part), '{}') as lanes,
         coalesce(array_agg(r.kind order by d.place, d.part), '{}') as kinds,
         coalesce(array_agg(r.args order by d.place, d.part), '{}') as args,
         coalesce(array_agg(r.max_attempts order by d.place, d.part), '{}') as max_attempts,
         coalesce(array_agg(r.payload order by d.place, d.part), '{}') as payloads,
         coalesce(array_agg(r.run_at order by d.place, d.part), '{}') as run_at,
         coalesce(array_agg(case when d.role = 'hook' and (d.job ->> 'on_cancel')::boolean then 'cancel_hook'
                                 when d.role = 'follow-up' then 'follow_up' else d.role end order by d.place, d.part), '{}') as roles
    into given
    from (select u.place, v.*
            from unnest(jobs, roles) with ordinality as u (job, role, place)
           cross join lateral (values (1, u.job, u.role), (2, u.job -> 'on_failure', 'hook')) as v (part, job, role)
           where v.part = 1 or v.job <> 'null') as d
   cross join lateral {schema}.read_job(d.job, d.role) as r;
  perform {schema}.begin_announcing();
  select t.handle, t.follow_up, t.problem into handle, follow_up, problem
    from {schema}.track_jobs(given.lanes, given.kinds, given.args, given.max_attempts, given.payloads, given.run_at, given.roles,
                             parents, batch, null, null, null, null) as t;
  if problem = 'tolerant' then
    raise exception 'batch % completes even if its members fail, so no job can depend on it: depend on its follow-up, or create the batch without one',
      handle using errcode = '22023';
  elsif problem is not null then
    raise exception 'no tracked job or batch has the handle "%": it may have expired', left(handle, 100) using errcode = '22023';
  end if;
  perform set_config('awa.announcing', '', true);
end
{quote};

create or replace function {schema}.track(job jsonb, after text[] default '{}') returns text
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
declare
  wrong constant text := case
    when after is null or array_position(after, null) is not null then 'after must not be null or hold a null'
    when cardinality(after) > {PARENTS_MAX} then format('after has %s handles; at most {PARENTS_MAX} are allowed', cardinality(after))
  end;
begin
  if wrong is not null then
    raise exception '%', wrong using errcode = '22023';
  end if;
  return ({schema}.track_documents(array[job], array[case when cardinality(after) > 0 then 'dependent job' else 'job' end], after, null)).handle;
end
{quote};
comment on function {schema}.track(jsonb, text[]) is
  'Enqueues a job in the caller''s transaction and returns a handle for its result. The job waits for the jobs and batches in after, and is cancelled unless they all succeed.';

create or replace function {schema}.batch(members jsonb, then_run jsonb default null, out handle text, out follow_up text)
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
declare
  wrong constant text := case
    when jsonb_typeof(members) is distinct from 'array' then 'members must be a JSON array of jobs'
    when jsonb_array_length(members) > {ENQUEUE_ROWS_MAX} then
      format('members has %s jobs; at most {ENQUEUE_ROWS_MAX} are allowed', jsonb_array_length(members))
  end;
begin
  if wrong is not null then
    raise exception '%', wrong using errcode = '22023';
  end if;
  select t.handle, t.follow_up into handle, follow_up
    from {schema}.track_documents(
      array(select m.job from jsonb_array_elements(members) with ordinality as m (job, place) order by m.place)
        || case when then_run is not null then array[then_run] end,
      array_fill('member'::text, array[jsonb_array_length(members)]) || case when then_run is not null then array['follow-up'] end,
      '{}', case when (then_run ->> 'on_success')::boolean then 'strict' else 'new' end) as t;
end
{quote};
comment on function {schema}.batch(jsonb, jsonb) is
  'Enqueues a batch in the caller''s transaction, with a job to run once all members have finished or, if it has on_success, succeeded. Without that job, the batch fails unless all members succeed. Returns the handles of both.';

-- The response to a signal that its job would not receive, or NULL. A failed job receives it once it is retried.
create or replace function {schema}.signal_rejection(job bigint) returns text
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
declare
  probed       constant tid := {schema}.probe_promise(job, null);
  ended        text;
  is_cancelled boolean;
begin
  if probed is null then
    -- One snapshot shows either a request or its effect.
    select p.outcome,
           exists (select from {schema}.requests r where r.job_id = job and r.verb = 'cancel')
             or exists (select from {schema}.cancel_requests c where c.job_id = job)
      into ended, is_cancelled
      from {schema}.promises p
     where p.job_id = job and p.name = '';
  else
    -- Searching the requests would take a predicate lock: see probe_promise.
    select p.outcome into ended from {schema}.promises p where p.ctid = probed;
  end if;
  return case when ended = 'completed' then 'job_completed'
              when ended = 'cancelled' or ended is null and is_cancelled then 'job_cancelled' end;
end
{quote};

-- Settles a signal: see SendSignal.sql.
create or replace function {schema}.send_signal(token text, value jsonb) returns text
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
begin
  return {schema}.deliver_signal(coalesce(token, ''), null, value);
end
{quote};

create or replace function {schema}.signal(token text, value jsonb default 'null') returns text
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
declare
  outcome text;
  wrong   constant text := case
    when token is null then 'token must not be null'
    when value is null then 'value must not be null: use the JSON value null'
    else {schema}.json_problem('value', value, {PROMISE_BYTES_MAX}, 0)
  end;
begin
  if wrong is not null then
    raise exception '%', wrong using errcode = '22023';
  end if;
  perform {schema}.begin_announcing();
  outcome := {schema}.send_signal(token, value);
  perform set_config('awa.announcing', '', true);
  return outcome;
end
{quote};
comment on function {schema}.signal(text, jsonb) is
  'Sends a signal in the caller''s transaction. Returns accepted, duplicate, timed_out, job_cancelled, job_completed or unknown_token; only an accepted value is stored.';

-- Writes a promise of an open attempt, under its lock: see WritePromise.sql.
create or replace function {schema}.write_promise(
  slot int, receipt bigint, claimed_at timestamptz, job bigint, name text, kind text, value jsonb, wait_us bigint, awaited text
) returns text
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off set plan_cache_mode = force_generic_plan
as {quote}
#variable_conflict use_column
declare
  now      constant timestamptz := clock_timestamp();
  until    constant timestamptz := now + make_interval(secs => wait_us / 1e6);
  target   record;
  is_new   boolean;
  waits    text;
  is_mailbox    boolean;
  is_of_members boolean;
  -- The handler is about to act on the failure of a job that it waited for.
  is_marker constant boolean := right(write_promise.name, 8) = E'\thandled';
begin
  if not {schema}.is_open(slot, receipt)
     or not exists (select from {schema}.lease_claim_batches b
                     where b.claim_slot = slot and b.batch_id = receipt - receipt % {CLAIM_ROWS_MAX}
                       and b.claimed_at = write_promise.claimed_at
                     union all
                    select from {schema}.carried_receipts(receipt, receipt) c where c.claimed_at = write_promise.claimed_at) then
    return 'ended';
  end if;
  select null::bigint as job_id, null::text as outcome, null::jsonb as value into target;
  if write_promise.awaited is not null then
    select p.job_id, p.outcome, case when p.outcome is not null then p.value end as value into target
      from {schema}.promises p
     where p.job_id = (select f.job_id from {schema}.promise_of(write_promise.awaited) as f where f.name = '') and p.name = '' for key share;
    if not found then
      return 'unknown';
    end if;
    insert into {schema}.needs values (job, target.job_id, false) on conflict do nothing;
  end if;
  -- An uncommitted signal may hold the row, and others need the fence meanwhile.
  waits := current_setting('lock_timeout');
  perform set_config('lock_timeout', case when write_promise.kind = 'signal' then '{LOCK_TIMEOUT_MS}ms' else waits end, true);
  select p.last_read is not null into is_mailbox from {schema}.promises p where p.job_id = job and p.name = write_promise.name;
  is_new := not found;
  -- An earlier deploy has opened it, and its senders would never end this wait.
  if is_mailbox and wait_us is not null then
    perform set_config('lock_timeout', waits, true);
    return 'mailbox';
  end if;
  if not is_new then
    perform {schema}.await_standby();
  end if;
  if is_marker then
    -- A retry updates these rows and then looks for the marker, so it either sees the marker or is seen here.
    perform from {schema}.promises t
      where t.job_id = any (array(select w.awaited from {schema}.promises w
                                   where w.job_id = job and w.kind = 'wait' and w.outcome in ('failed', 'cancelled')))
        and t.name = ''
      order by t.job_id
        for share;
  end if;
  if is_marker or write_promise.kind = 'job' and not is_new then
    -- The job waits again for one that was retried, unless its handler has acted on the failure.
    delete from {schema}.promises w
     where w.job_id = job and w.kind = 'wait' and w.outcome in ('failed', 'cancelled')
       and not exists (select from {schema}.promises t
                        where t.job_id = w.awaited and t.name = '' and (t.outcome, t.value) is not distinct from (w.outcome, w.value)
                       offset 0)
       and not exists (select from {schema}.promises s where s.job_id = job and s.kind = 'step' and s.settled_at > w.settled_at offset 0);
    if is_marker and found then
      return 'retried';
    end if;
    -- The verdict is decided here, and the parent reads the stored value back.
    is_of_members := write_promise.name like E'%\tverdicts\thandled';
    if is_new and (is_of_members or write_promise.name like E'%\tverdict\thandled') then
      perform set_config('jit', 'off', true);
      write_promise.value := ({verdict});
    end if;
  end if;
  if is_new then
    insert into {schema}.promises (job_id, name, kind, secret, outcome, value, settled_at, check_at)
    values (job, write_promise.name, write_promise.kind, case when write_promise.kind = 'signal' then gen_random_uuid() end,
            case when write_promise.kind = 'step' then 'completed' end, write_promise.value,
            case when write_promise.kind = 'step' then now end,
            case when write_promise.kind = 'job' then now + {PROMISE_CHECKED_AFTER_US} * interval '1 microsecond' end);
  end if;
  if write_promise.kind = 'job' then
    perform {schema}.store_terms(array[job], array[slot], array[receipt]);
  end if;
  if wait_us is not null then
    update {schema}.promises p
       set deadline = coalesce(p.deadline, until), value = target.value, awaited = target.job_id,
           outcome = coalesce(target.outcome, case when coalesce(p.deadline, until) <= now then 'timed_out' end),
           settled_at = case when target.outcome is not null or coalesce(p.deadline, until) <= now then now end
     where p.job_id = job and p.name = write_promise.name and p.kind = write_promise.kind and p.outcome is null
       and (p.deadline is null or p.deadline <= now or target.outcome is not null);
  end if;
  perform set_config('lock_timeout', waits, true);
  return case when is_new then 'new' else 'exists' end;
end
{quote};

-- The promises that these handles name. For a caller that has just set `awa.waiting`, a failure is pending once it is retried, or a
-- retry is requested.
create or replace function {schema}.read_promises(handles text[])
returns table (job_id bigint, name text, kind text, secret uuid, outcome text, value jsonb, deadline timestamptz)
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off
as {quote}
declare
  is_waiting constant boolean := current_setting('awa.waiting', true) is not distinct from 'on';
  promise    record;
begin
  if is_waiting then
    perform set_config('awa.waiting', '', true);
  end if;
  for promise in
    select f.* from unnest(handles) as h (handle) cross join lateral {schema}.find_promise(h.handle) as f where f.job_id is not null
  loop
    job_id := promise.job_id;
    name := promise.name;
    kind := promise.kind;
    secret := promise.secret;
    outcome := promise.outcome;
    value := promise.value;
    deadline := promise.deadline;
    if is_waiting and promise.name = '' and promise.outcome in ('failed', 'cancelled') then
      -- One snapshot shows either the request or its effect.
      select p.outcome, p.value into outcome, value
        from {schema}.promises p
       where p.job_id = promise.job_id and p.name = '' and p.outcome is not null
         and not exists (select from {schema}.requests r where r.job_id = p.job_id and r.verb = 'retry')
         and not exists (select from {schema}.needs n join {schema}.requests r on r.job_id = n.on_job
                          where p.is_strict and p.outcome = 'failed' and n.job_id = p.job_id and r.verb = 'retry' offset 0);
    end if;
    return next;
  end loop;
end
{quote};

-- A page of a batch's members, by id. A member that is being retried is pending, unless the batch has finished.
create or replace function {schema}.read_members(batch text, after bigint, size bigint)
returns table (job_id bigint, name text, kind text, secret uuid, outcome text, value jsonb, deadline timestamptz)
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off set plan_cache_mode = force_custom_plan
as {quote}
declare
  owner constant bigint := (select f.job_id from {schema}.promise_of(batch) as f where f.kind = 'batch');
  is_over constant boolean := (select b.outcome is not null from {schema}.promises b where b.job_id = owner and b.name = '');
begin
  return query
  select p.*
    from (select n.on_job from {schema}.needs n where n.job_id = owner and n.on_job > after order by n.on_job limit size) as n
   cross join lateral (select p.job_id, p.name::text collate "default", p.kind::text collate "default", p.secret,
                              coalesce(p.outcome, case when is_over then p.earlier_outcome end)::text collate "default", p.value, p.deadline
                         from {schema}.promises p
                        where p.job_id = n.on_job and p.name = ''
                       offset 0) as p
   order by n.on_job;
end
{quote};

create or replace function {schema}.result(handle text, out state text, out value jsonb, out error text)
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
begin
  select coalesce(p.outcome, 'pending'), case when p.outcome = 'completed' then p.value end,
         case when p.outcome <> 'completed' then p.value #>> '{}' end
    into state, value, error
    from {schema}.read_promises(array[handle]) as p
   where p.name = '';
  if not found then
    raise exception 'no tracked job or batch has the handle "%": it may have expired', left(handle, 100) using errcode = '22023';
  end if;
end
{quote};
comment on function {schema}.result(text) is
  'The outcome of a tracked job or a batch: pending, completed with its value, or failed or cancelled with its last error.';

create or replace function {schema}.batch_progress(
  handle text, out pending bigint, out completed bigint, out failed bigint, out cancelled bigint
)
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off set plan_cache_mode = force_custom_plan
as {quote}
declare
  owner constant bigint := (select f.job_id from {schema}.promise_of(handle) as f where f.kind = 'batch');
  is_over constant boolean := (select b.outcome is not null from {schema}.promises b where b.job_id = owner and b.name = '');
begin
  if owner is null then
    raise exception 'no batch has the handle "%": it may have expired', left(handle, 100) using errcode = '22023';
  end if;
  select count(*) filter (where p.outcome is null), count(*) filter (where p.outcome = 'completed'),
         count(*) filter (where p.outcome = 'failed'), count(*) filter (where p.outcome = 'cancelled')
    into pending, completed, failed, cancelled
    from {schema}.needs n
   cross join lateral (select coalesce(p.outcome, case when is_over then p.earlier_outcome end) as outcome
                         from {schema}.promises p where p.job_id = n.on_job and p.name = '' offset 0) as p
   where n.job_id = owner;
end
{quote};
comment on function {schema}.batch_progress(text) is 'The exact numbers of a batch''s members, by outcome.';

-- Settling the batch first waits for members that are being added, and rejects later ones.
create or replace function {schema}.cancel_batch(handle text, grace interval default '10 s') returns bigint
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off set plan_cache_mode = force_custom_plan
as {quote}
declare
  owner constant bigint := (select f.job_id from {schema}.promise_of(handle) as f where f.kind = 'batch');
  asked bigint;
begin
  if owner is null then
    raise exception 'no batch has the handle "%": it may have expired', left(handle, 100) using errcode = '22023';
  elsif (grace between '0 s' and '100 years') is not true then
    raise exception 'grace must lie between 0 s and a century' using errcode = '22023';
  elsif current_setting('transaction_isolation') not in ('read committed', 'read uncommitted') then
    raise exception 'cancelling a batch needs a read committed transaction' using errcode = '25001';
  end if;
  perform {schema}.await_standby();
  -- The higher run lease replaces a strict batch's failure, which a member's retry would undo.
  perform {schema}.settle_jobs(array[owner], '{1}', '{cancelled}', array[null::jsonb]);
  if (select p.outcome from {schema}.promises p where p.job_id = owner and p.name = '') = 'completed' then
    return 0;
  end if;
  with members as materialized (
    select n.on_job, (select p.outcome from {schema}.promises p where p.job_id = n.on_job and p.name = '') as outcome
      from {schema}.needs n
     where n.job_id = owner
  ),
  -- A member that failed may have been retried.
  requested as (
    insert into {schema}.requests (verb, job_id, grace_us)
    select 'cancel', m.on_job, extract(epoch from grace) * 1000000 from members m where m.outcome is distinct from 'completed'
  )
  select count(*) into asked from members m where m.outcome is null;
  return asked;
end
{quote};
comment on function {schema}.cancel_batch(text, interval) is
  'Cancels a batch with its follow-up, and requests that its unfinished members are cancelled. Returns their number.';

{retry_functions}

{address_functions}

{message_functions}
