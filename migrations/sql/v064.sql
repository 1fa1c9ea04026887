-- v064: facts that safe defaults need. Programs of v063 ignore the new columns, and older programs are no longer admitted.

-- Programs check the schema only when they connect, so a running worker would continue. now() precedes the migration's locks, which
-- delay heartbeats. A heartbeat far ahead was recorded before the server's clock was set back, and a live worker has replaced it.
do {quote}
declare
  older constant text[] := array(
    select pg_catalog.format('process %s on %s', w.process_id, pg_catalog.left(w.host, 255))
      from {schema}.workers w
     where coalesce(w.schema_version, 0) < 63
       and w.beat_at > pg_catalog.now() - greatest(30000000, w.lease_us + 10000000) * interval '1 microsecond'
       and w.beat_at < pg_catalog.clock_timestamp() + interval '1 min'
     order by w.host collate "C", w.process_id);
  unnamed constant int := pg_catalog.cardinality(older) - 10;
begin
  if older <> '{}' then
    raise exception using errcode = '55000', message = pg_catalog.concat(
      'workers older than v063 are running: ', pg_catalog.array_to_string(older[:10], ', '),
      case when unnamed > 0 then pg_catalog.format(' and %s more', unnamed) end,
      '. Stop all programs older than v063, and migrate again. A worker that was killed counts as running for 30 s,',
      ' or for its heartbeat timeout and 10 s');
  end if;
end
{quote};

-- These objects kept older workers away from features that they would mishandle.
drop trigger if exists reject_older_heartbeat on {schema}.workers;
drop trigger if exists reject_older_flow on {schema}.flow_queues;
drop function if exists {schema}.reject_older_heartbeat(), {schema}.reject_older_flow();

-- Only programs of v063 read these values. Without them, its leaders would carry no receipts.
alter table {schema}.leadership alter column protocol set default 1;
alter table {schema}.lease_claim_batches alter column protocol set default 1;
alter table {schema}.workers alter column protocol set default 1;
insert into {schema}.activations (protocol) select 1 where not exists (select from {schema}.activations);

-- A table with pending trigger events cannot be altered, and a migration tool's transaction may have set a schedule.
do {quote}
declare
  announces constant boolean := exists (
    select from pg_catalog.pg_constraint k join pg_catalog.pg_namespace n on n.oid = k.connamespace
     where n.nspname = {schema_name} and k.conname = 'announce_row');
begin
  if announces then
    set constraints {schema}.announce_row immediate;
  end if;
  alter table {schema}.schedules
    -- The zone's offset from UTC at offset_at, on the host that computed that occurrence. It is stale unless offset_at is next_at.
    add column if not exists offset_s int,
    add column if not exists offset_at timestamptz,
    -- When a worker stopped the undeclared schedule. It is stale if it precedes undeclared_at, or if that is stale or NULL.
    add column if not exists stopped_at timestamptz,
    -- Every admitted program knows a schedule's options.
    drop constraint if exists skip_overlap_needs_a_newer_release,
    drop constraint if exists key_or_hook_needs_a_newer_release;
  if announces then
    set constraints {schema}.announce_row deferred;
  end if;
end
{quote};

-- Whether jobs may lack the ordering argument: true or NULL.
alter table {schema}.queue_limits add column if not exists allow_unordered boolean check (allow_unordered);
alter table {schema}.declared_limits add column if not exists allow_unordered boolean check (allow_unordered);

-- A queue that has jobs without its argument may mix kinds on purpose, so it opts out. An explicit null is not a missing argument.
update {schema}.queue_limits q
   set allow_unordered = true
 where q.order_by is not null
   and exists (
     select
       from (select r.args from {schema}.ready_entries r join {schema}.queue_lanes l on l.lane_id = r.lane_id where l.queue = q.queue
              union all
             select d.args from {schema}.deferred_jobs d join {schema}.queue_lanes l on l.lane_id = d.lane_id where l.queue = q.queue
              union all
             select s.args from {schema}.schedules s where s.queue = q.queue collate "C") as j
      cross join pg_catalog.string_to_array(q.order_by, pg_catalog.chr(31)) as p (path)
      where j.args #> p.path is null
        and not exists (select from pg_catalog.generate_subscripts(p.path, 1) as s (depth) where j.args #> p.path[:s.depth] = 'null'));

-- Whether a failed head halts its ordering key: true or NULL.
alter table {schema}.queue_limits add column if not exists halt_on_failure boolean check (halt_on_failure);
alter table {schema}.declared_limits add column if not exists halt_on_failure boolean check (halt_on_failure);

-- A key with a row here gets no new head. A pause and a failure have separate rows, so that no claim waits for an operator's pause.
create table if not exists {schema}.halted_keys (
  queue      text collate "C" not null,
  group_name text collate "C" not null,
  order_name text collate "C" not null,
  -- The head that has failed, or 0 for a pause.
  job_id     bigint not null,
  halted_at  timestamptz not null default pg_catalog.statement_timestamp(),
  primary key (queue, group_name, order_name, job_id)
);

-- Whether somebody has asked to cancel this very job, rather than one above it: true or NULL. A retry clears it in the registration.
-- It is false in a request to retry that no caller has made.
alter table {schema}.promises add column if not exists is_deliberate boolean;
alter table {schema}.requests add column if not exists is_deliberate boolean;

-- In the registration of a job that failed or was cancelled, whether that enqueued its failure hook. NULL if it ended before this migration.
alter table {schema}.promises add column if not exists has_run_hook boolean;

-- In a job's registration, the digests by which an erasure finds it once it is pruned. NULL for a job that ended before this migration.
alter table {schema}.promises add column if not exists terms bigint[];

-- Programs of v057 stored the retention of completed jobs in `retentions`, and the longer of the two values applied. Programs of v063
-- never create that row.
with moved as (delete from {schema}.retentions r where r.jobs = 'completed' returning r.retention_us)
insert into {schema}.completed_retention as c (retention_us)
select m.retention_us from moved m
    on conflict (singleton) do update set retention_us = greatest(c.retention_us, excluded.retention_us);

-- Until now, a role worked without privileges on objects that were newer than its grants: PUBLIC had them, or Awa did without. Such a
-- role now gets them directly. Running programs notice nothing, because each revocation commits together with the grants that replace it.
revoke select on {schema}.removed_queues from public;
do {quote}
declare
  entry record;
begin
  for entry in
    select distinct n.privileges, n.object, case when a.grantee = 0 then 'public' else a.grantee::pg_catalog.regrole::text end as grantee
      -- A role that has `held` on `relation`, or on one of its columns, gets `privileges` on `object`.
      from (values ('SELECT', 'queue_lanes', 'select', 'removed_queues'),
                   ('DELETE', 'done_entries', 'insert, delete', 'open_retries'),
                   ('INSERT', 'queue_terminal_live_counts', 'insert, update, delete', 'completion_summaries'),
                   ('UPDATE', 'position_seq', 'update', 'requests_request_id_seq')) as n (held, relation, privileges, object)
      join pg_catalog.pg_class c on c.oid = pg_catalog.format('%I.%I', {schema_name}, n.relation)::pg_catalog.regclass
      join pg_catalog.pg_attribute t on t.attrelid = c.oid
     cross join lateral (select * from pg_catalog.aclexplode(c.relacl) union all select * from pg_catalog.aclexplode(t.attacl)) as a
     where a.privilege_type = n.held and a.grantee <> c.relowner
     order by n.object, grantee
  loop
    execute pg_catalog.format('grant %s on %I.%I to %s', entry.privileges, {schema_name}, entry.object, entry.grantee);
  end loop;

  -- A role that may store unique keys in one way may do so in the other.
  for entry in
    select p.oid::pg_catalog.regprocedure as function, case when a.grantee = 0 then 'public' else a.grantee::pg_catalog.regrole::text end as grantee
      from pg_catalog.pg_proc p
     cross join pg_catalog.pg_proc h
     cross join pg_catalog.aclexplode(h.proacl) as a
     where p.oid = pg_catalog.to_regprocedure(pg_catalog.format(
             '%I.store_with_new_key(bigint, text, jsonb, smallint, jsonb, bytea, text, bigint, bigint)', {schema_name}))
       and h.oid = pg_catalog.to_regprocedure(pg_catalog.format('%I.hold_keys(bytea[], bigint[], bigint[], text[], bigint[])', {schema_name}))
       and a.grantee <> p.proowner
  loop
    execute pg_catalog.format('grant execute on function %s to %s', entry.function, entry.grantee);
  end loop;
end
{quote};

-- These functions were granted to PUBLIC even where default privileges withhold new functions from it. In such a database, the roles that
-- may use the schema now take PUBLIC's place. If PUBLIC itself may use the schema, any role may depend on the functions, so PUBLIC keeps them.
do {quote}
declare
  opened constant name[] := '{
    are_open, arg_path, await_standby, begin_announcing, cached_attempts, cached_claim_in_place, cached_enqueue, cached_flow, cached_groups,
    cached_orders, cached_park, cached_poll_limited, cached_repark, cached_serve, cached_store_flow, cached_waiting, carried_receipts,
    chained_check_writable, chained_fence, chained_fence_claims, chained_history, chained_hold_attempt, chained_journal,
    chained_journal_entry, chained_leave_details, chained_leave_logs, chained_leave_progress, chained_lock_lane, chained_lock_lanes,
    chained_lost_claims, chained_own_xid, chained_try_lane, chained_wait_briefly, chained_write_steps, check_due, check_job, check_limited,
    check_rescues, check_rings, check_watches, check_work, claim_error, claim_single, claim_within_limit, complete_single, confirm_claim,
    damage_message, find_promise, history_id, load_job, notifications_enabled, older_protocol, poll_open, probe_promise, promote_from,
    reopen_jobs, reopen_queue, restarted_at, restored_counts, set_fairness, still_holds, store_jobs, try_insert_keys}';
  home   constant oid := pg_catalog.to_regnamespace(pg_catalog.quote_ident({schema_name}));
  users  constant text := (
    select pg_catalog.string_agg(case when u.role = 0 then 'public' else u.role::pg_catalog.regrole::text end, ', ' order by u.role)
      from (select a.grantee
              from pg_catalog.pg_namespace n
             cross join pg_catalog.aclexplode(coalesce(n.nspacl, pg_catalog.acldefault('n', n.nspowner))) as a
             where n.oid = home and a.privilege_type = 'USAGE'
             union
            -- Their members may use every schema.
            select m.roleid from pg_catalog.pg_auth_members m
             where m.roleid in ('pg_read_all_data'::pg_catalog.regrole, 'pg_write_all_data'::pg_catalog.regrole)) as u (role));
  function regprocedure;
begin
  for function in
    select p.oid
      from pg_catalog.pg_proc p
     where p.pronamespace = home and p.proname = any (opened) and pg_catalog.pg_has_role(p.proowner, 'usage')
       and pg_catalog.has_function_privilege('public', p.oid, 'execute')
       and exists (select from pg_catalog.pg_default_acl d
                    where d.defaclobjtype = 'f' and d.defaclnamespace = 0
                      and (d.defaclrole = p.proowner or pg_catalog.pg_get_userbyid(d.defaclrole) = current_user)
                      and not d.defaclacl @> pg_catalog.makeaclitem(0, d.defaclrole, 'EXECUTE', false))
  loop
    execute pg_catalog.format('revoke execute on function %s from public', function);
    -- A new installation has only this one by now. Nothing calls it, and functions.sql grants it to workers.
    continue when function = pg_catalog.format('%I.older_protocol()', {schema_name})::pg_catalog.regprocedure;
    execute pg_catalog.format('grant execute on function %s to %s', function, users);
  end loop;
end
{quote};

-- conversions.sql converts the other stored forms, once the functions are in place.
set local awa.has_applied_v064 = 'true';

-- A queue that was last claimed before v057 has not counted its heads.
update {schema}.flow_queues f set heads = (select pg_catalog.count(*) from {schema}.flow_orders o where o.queue = f.queue) where f.heads is null;

-- Rates that calls take by name (docs/internals/limits.md). Callers lock the row, but only changes of the rate update it.
create table if not exists {schema}.named_rates (
  name               text collate "C" primary key,
  rate               int not null check (rate > 0),
  period_us          bigint not null check (period_us > 0),
  burst              int not null check (burst > 0),
  -- What code last declared. It differs from the rate above where an operator has changed that.
  declared_rate      int check (declared_rate > 0),
  declared_period_us bigint check (declared_period_us > 0),
  declared_burst     int check (declared_burst > 0),
  check (pg_catalog.num_nulls(declared_rate, declared_period_us, declared_burst) in (0, 3))
);

-- One row for each named rate. As in flow_queues, a changed row is deleted and inserted with a higher revision, so a lookup finds it
-- before any version that an old snapshot keeps alive.
create table if not exists {schema}.rate_buckets (
  revision  bigint not null,
  read_at   timestamptz not null,
  -- The cost that had not drained at read_at, multiplied by period_us. Each microsecond then drains exactly `rate`.
  level     numeric not null,
  -- The time after read_at for which held_cost is set aside for a call that has to come back.
  hold_us   bigint not null,
  held_cost int not null,
  name      text collate "C" not null,
  primary key (name, revision)
);

-- A mailbox is a signal with a `last_read` (docs/internals/promises.md#mailboxes).
alter table {schema}.promises
  -- The number of its newest row of `messages`.
  add column if not exists last_sent bigint,
  -- The number of the last message that the handler had taken when its latest receive began, or 0.
  add column if not exists last_read bigint,
  -- The name of the receive that gets the next message.
  add column if not exists receiver text collate "C";

create table if not exists {schema}.messages (
  -- With `mailbox`, the key of a row of `promises`.
  job_id  bigint not null,
  -- From 1, in the order of commits.
  number  bigint not null,
  sent_at timestamptz not null,
  mailbox text collate "C" not null,
  -- Empty for a signal.
  id      text collate "C" not null,
  -- NULL once it is deleted.
  value   jsonb,
  primary key (job_id, mailbox, id)
);
create index if not exists messages_in_order on {schema}.messages (job_id, mailbox, number);

-- Each new table gets the owner and the privileges of an older one, so existing roles need no new grants.
do {quote}
declare
  pair  record;
  entry record;
begin
  for pair in
    select n.oid::pg_catalog.regclass as new_table, o.relacl, o.relowner::pg_catalog.regrole as owner,
           n.relowner <> o.relowner and pg_catalog.pg_has_role(n.relowner, 'usage') as changes_owner
      from (values ('halted_keys', 'flow_orders'), ('named_rates', 'queue_limits'), ('rate_buckets', 'queue_limits'),
                   ('messages', 'promises')) as t (newer, older)
      join pg_catalog.pg_class n on n.oid = pg_catalog.format('%I.%I', {schema_name}, t.newer)::pg_catalog.regclass
      join pg_catalog.pg_class o on o.oid = pg_catalog.format('%I.%I', {schema_name}, t.older)::pg_catalog.regclass
  loop
    -- Some databases enable it for each new table.
    execute pg_catalog.format('alter table %s disable row level security', pair.new_table);
    if pair.changes_owner then
      execute pg_catalog.format('alter table %s owner to %s', pair.new_table, pair.owner);
    end if;
    for entry in
      select case when a.grantee = 0 then 'public' else a.grantee::pg_catalog.regrole::text end as grantee, a.privilege_type
        from pg_catalog.aclexplode(pair.relacl) a
       where a.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE')
    loop
      execute pg_catalog.format('grant %s on %s to %s', entry.privilege_type, pair.new_table, entry.grantee);
    end loop;
  end loop;
end
{quote};

-- PostgreSQL parses each check again for every statement, and only Awa's own code writes keys.
alter table {schema}.job_keys
  drop constraint if exists job_keys_check, drop constraint if exists job_keys_check1,
  drop constraint if exists job_keys_check2, drop constraint if exists job_keys_until_check;
