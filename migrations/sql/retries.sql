-- Manual retries of jobs that have promises (docs/internals/promises.md). Part of functions.sql, whose rules apply.

-- Makes the outcomes of retried jobs pending again, and those of the strict batches that they failed: see RetryTerminal.sql.
-- It also lists the timers that a worker restarts if it finds them in an undecided race: see RestartTimer.sql.
create or replace function {schema}.reopen_jobs(jobs bigint[]) returns boolean
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan
as {quote}
declare
  reopened bigint[];
  batches  bigint[];
begin
  -- One probe answers for a range of plain jobs.
  if not exists (select from {schema}.promises p
                  where p.job_id between (select min(j) from unnest(jobs) as j) and (select max(j) from unnest(jobs) as j)) then
    jobs := '{}';
  end if;
  -- Waits for a sweep that is settling the failure of an untracked job, whose registration still looks pending.
  perform from {schema}.promises p where p.job_id = any (jobs) and p.name = '' order by p.job_id for no key update;
  with updated as (
    update {schema}.promises p set earlier_outcome = p.outcome, outcome = null, run_lease = null, settled_at = null,
           is_deliberate = null, has_run_hook = null
     where p.job_id = any (jobs) and p.name = '' and p.outcome in ('failed', 'cancelled')
    returning p.job_id, p.kind
  )
  select array_agg(u.job_id) filter (where u.kind = 'job'), array_agg(u.job_id) filter (where u.kind = 'batch')
    into reopened, batches
    from updated u;
  with waiters as materialized (
    select n.job_id, w.has_seen_failure
      from (select distinct n.job_id from {schema}.needs n where n.on_job = any (reopened || batches)) as n
     cross join lateral (
       select bool_or(e.outcome is not null) as has_seen_failure
         from (select e.kind, e.awaited, e.outcome, e.settled_at, max(e.settled_at) filter (where e.kind = 'step') over () as last_step
                 from {schema}.promises e where e.job_id = n.job_id) as e
        where e.kind = 'wait' and e.awaited = any (reopened || batches)
          and (e.outcome is null or e.outcome in ('failed', 'cancelled') and (e.settled_at < e.last_step) is not true)
       having count(*) > 0) as w
     where (select o.outcome is null from {schema}.promises o where o.job_id = n.job_id and o.name = '')
  )
  -- The list predates every step, so that a retry from a step keeps it. With numbers or nulls, it would read as dropped waits.
  -- Its deadline is the time of the job's last step so far.
  insert into {schema}.promises as p (job_id, name, kind, outcome, value, settled_at, deadline)
  select j.id, E'\x1ftimers\x1fread', 'sleep', 'timed_out', jsonb_object_agg(t.name, true), 'epoch',
         (select max(s.settled_at) from {schema}.promises s where s.job_id = j.id and s.kind = 'step')
    from (select unnest(jobs), true union all select w.job_id, w.has_seen_failure from waiters w) as j (id, was_stopped)
   cross join lateral (select t.name, t.outcome, t.deadline from {schema}.promises t where t.job_id = j.id offset 0) as t
   where t.deadline is not null and strpos(t.name, E'\x1f') = 0
     and case when j.was_stopped then t.outcome is null or t.outcome = 'timed_out'
              else t.outcome is null and t.deadline <= statement_timestamp() end
   group by j.id
   order by j.id
      on conflict (job_id, name) do update set value = p.value || excluded.value, deadline = excluded.deadline;
  if batches is not null then
    insert into {schema}.watches select b.id, null, b.id, '' from unnest(batches) as b (id) on conflict do nothing;
    insert into {schema}.wake_ups select array[b.id] from unnest(batches) as b (id);
  end if;
  if reopened is null then
    return true;
  end if;
  -- An open batch is locked too: whoever is settling it has not seen this retry.
  with locked as materialized (
    select b.job_id, b.outcome from {schema}.promises b
     where b.job_id = any (array(select n.job_id from {schema}.needs n where n.on_job = any (reopened) and n.gates))
       and b.name = '' and b.is_strict
     order by b.job_id
       for no key update
  )
  select array_agg(l.job_id) into batches from locked l where l.outcome = 'failed';
  return batches is null or {schema}.reopen_jobs(batches);
end
{quote};

-- Drops the kept body of a job that any program retries or discards. A prune truncates, so it does not fire this. A failure in the
-- history has one only if the trigger of v063 was storing it during the migration, and keeps it when it moves to the dead letters.
create or replace function {schema}.forget_body() returns trigger
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
begin
  update {schema}.promises p set body = null, kept_body = null, enqueued_at = null
   where p.job_id = old.job_id and p.name = '' and (p.body is not null or p.kept_body is not null)
     and not exists (select from {schema}.done_entries d where d.job_id = p.job_id and d.state = 'failed' offset 0);
  return null;
end
{quote};
do {quote}
begin
  if not exists (select from pg_catalog.pg_trigger t
                  where t.tgrelid = pg_catalog.format('%I.done_entries', {schema_name})::pg_catalog.regclass
                    and t.tgname = 'forget_body') then
    create trigger forget_body after delete on {schema}.done_entries for each row
      when (old.state operator(pg_catalog.=) 'cancelled' and old.payload operator(pg_catalog.?) 'tracked')
      execute function {schema}.forget_body();
  end if;
  if not exists (select from pg_catalog.pg_trigger t
                  where t.tgrelid = pg_catalog.format('%I.done_entries', {schema_name})::pg_catalog.regclass
                    and t.tgname = 'forget_failed_body') then
    create trigger forget_failed_body after delete on {schema}.done_entries for each row
      when (old.state operator(pg_catalog.=) 'failed' and old.payload operator(pg_catalog.?) 'tracked')
      execute function {schema}.forget_body();
  end if;
end
{quote};
