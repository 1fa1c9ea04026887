-- v053: outcomes in workers' reports, and samples of each queue's activity. Additive: older programs ignore both.

-- The reports of older workers leave these columns NULL.
alter table {schema}.time_reports
  -- The length of the time that the report covers, up to reported_at.
  add column if not exists span_us      bigint,
  -- Attempts by outcome, in the order of queues and kinds.
  add column if not exists completed    bigint[],
  add column if not exists retried      bigint[],
  add column if not exists failed       bigint[],
  -- The most frequent errors, masked: the place of their queue and kind, their text, and their count.
  add column if not exists error_places smallint[],
  add column if not exists errors       text[],
  add column if not exists error_counts bigint[],
  -- Whether the report has been added to activity_samples.
  add column if not exists is_sampled   boolean not null default false;
create index if not exists time_reports_to_sample on {schema}.time_reports (reported_at) where not is_sampled;

-- One row per resolution, period and active queue. The queue '' has the totals, and its row shows that the period was observed.
-- Attempts are fractional, because a report is divided among the periods that it covers.
create table if not exists {schema}.activity_samples (
  period_s       int not null,
  starts_at      timestamptz not null,
  queue          text collate "C" not null,
  completed      float8 not null,
  failed         float8 not null,
  claimed        float8 not null,
  wait_s         float8 not null,
  ran            float8 not null,
  run_s          float8 not null,
  -- The largest number of available jobs that was seen, and whether counting stopped early.
  backlog        bigint,
  is_lower_bound boolean not null,
  primary key (period_s, starts_at, queue)
) with (fillfactor = 80);
-- Some databases enable it for each new table, and pg_dump would then fail for readers.
alter table {schema}.activity_samples disable row level security;

-- Existing roles need no new grants: readers can read the samples, and workers can change them. If another role migrates,
-- such as a superuser, the table goes to the installation's owner.
do {quote}
declare
  entry record;
begin
  for entry in
    select o.relowner::pg_catalog.regrole::text as owner
      from pg_catalog.pg_class o
      join pg_catalog.pg_class c on c.relnamespace = o.relnamespace and c.relowner <> o.relowner
     where o.relnamespace = pg_catalog.to_regnamespace(pg_catalog.quote_ident({schema_name}))
       and o.relname = 'lease_claim_batches' and c.relname = 'activity_samples'
       and pg_catalog.pg_has_role(c.relowner, 'usage')
  loop
    execute pg_catalog.format('alter table %I.activity_samples owner to %s', {schema_name}, entry.owner);
  end loop;
  for entry in
    select case when a.grantee = 0 then 'public' else a.grantee::pg_catalog.regrole::text end as grantee,
           case a.privilege_type when 'INSERT' then 'insert, update, delete' else 'select' end as privileges
      from pg_catalog.pg_class c
     cross join pg_catalog.aclexplode(c.relacl) a
     where c.relnamespace = pg_catalog.to_regnamespace(pg_catalog.quote_ident({schema_name}))
       and c.relname = 'lease_claim_batches' and a.privilege_type in ('SELECT', 'INSERT')
  loop
    execute pg_catalog.format('grant %s on %I.activity_samples to %s', entry.privileges, {schema_name}, entry.grantee);
  end loop;
end
{quote};
