-- v064: facts that safe defaults need. Additive: older programs ignore the columns.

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
    add column if not exists stopped_at timestamptz;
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
