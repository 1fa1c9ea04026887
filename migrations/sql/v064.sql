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

-- Whether somebody has asked to cancel this very job, rather than one above it: true or NULL. A retry clears it in the registration.
-- It is false in a request to retry that no caller has made.
alter table {schema}.promises add column if not exists is_deliberate boolean;
alter table {schema}.requests add column if not exists is_deliberate boolean;

-- In the registration of a job that failed or was cancelled, whether that enqueued its failure hook. NULL if it ended before this migration.
alter table {schema}.promises add column if not exists has_run_hook boolean;
