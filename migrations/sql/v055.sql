-- v055: summaries of the compact successes in sealed slots, and jobs that wait for several promises. Additive: older programs
-- count the rows themselves, and use only a job's first watch.

-- The other promises that would end a suspension, by owner and name. NULL if there are none.
alter table {schema}.watches add column if not exists other_jobs bigint[], add column if not exists other_names text[];
create index if not exists watches_by_other on {schema}.watches using gin (other_jobs) with (fastupdate = off)
 where other_jobs is not null;

-- A row holds while the slot has this generation, and the lane has exactly `evidence` rows of evidence in the slot above the
-- position `spent_to`: every later claim adds one.
create table if not exists {schema}.completion_summaries (
  ready_slot       int not null,
  lane_id          bigint not null,
  ready_generation bigint not null,
  spent_to         bigint not null,
  evidence         bigint not null,
  completed        bigint not null,
  newest_at        timestamptz,
  primary key (ready_slot, lane_id)
);
-- Some databases enable it for each new table.
alter table {schema}.completion_summaries disable row level security;

-- Existing readers and maintainers need no new grants. If another role migrates, such as a superuser, the table goes to the
-- installation's owner.
do {quote}
declare
  counters  constant regclass := pg_catalog.format('%I.queue_terminal_live_counts', {schema_name});
  summaries constant regclass := pg_catalog.format('%I.completion_summaries', {schema_name});
  entry     record;
begin
  execute pg_catalog.format('alter table %s owner to %s', summaries,
                            (select c.relowner::pg_catalog.regrole from pg_catalog.pg_class c where c.oid = counters));
  for entry in
    select case when a.grantee = 0 then 'public' else a.grantee::pg_catalog.regrole::text end as grantee, a.privilege_type
      from pg_catalog.pg_class c
     cross join pg_catalog.aclexplode(c.relacl) a
     where c.oid = counters and a.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE')
  loop
    execute pg_catalog.format('grant %s on %s to %s', entry.privilege_type, summaries, entry.grantee);
  end loop;
end
{quote};
