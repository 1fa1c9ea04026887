-- v057: fairness by running jobs, a count of heads and a mark on retried jobs (docs/internals/limits.md), and a stored retention
-- of completed jobs. Additive: older programs ignore these columns and that row.

-- NULL: groups take turns.
alter table {schema}.queue_limits add column if not exists fair_by text check (fair_by = 'running');

-- The queue's rows in flow_orders. Older workers leave it NULL.
alter table {schema}.flow_queues add column if not exists heads bigint;

-- `rejoins` is true if a manual retry appended the row: the job is then no longer the head of its ordering key. A table cannot
-- be altered while it has pending trigger events, and a migration tool's transaction may have enqueued already.
do {quote}
declare
  announces constant boolean := exists (
    select from pg_catalog.pg_constraint k join pg_catalog.pg_namespace n on n.oid = k.connamespace
     where n.nspname = {schema_name} and k.conname = 'announce_row');
begin
  if announces then
    set constraints {schema}.announce_row immediate;
  end if;
  alter table {schema}.ready_entries add column if not exists rejoins boolean;
  if announces then
    set constraints {schema}.announce_row deferred;
  end if;
end
{quote};

alter table {schema}.retentions
  drop constraint if exists retentions_jobs_check,
  add constraint retentions_jobs_check check (jobs in ('failed', 'dead_letter', 'completed'));
