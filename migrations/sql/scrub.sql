-- Removes the data that deleted jobs leave in other rows (docs/internals/erasure.md). Part of functions.sql, whose rules apply.

-- Stands in for a name or an address that must still be told from others.
create or replace function {schema}.erased_name(name text) returns text
language sql stable strict
set search_path = pg_catalog, pg_temp
as {quote}
  select 'erased:' || encode(sha256(convert_to(name, 'UTF8')), 'hex')
{quote};

-- Blanks the ready rows of jobs that are stored in no state, and returns the kinds of those that may have had an error: they ran more
-- than once, or have a journal. It writes to each slot by name, so that the caller holds up no other slot's prune.
create or replace function {schema}.scrub_ready_rows(jobs bigint[]) returns text[]
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan
as {quote}
declare
  lo    constant bigint := (select min(j) from unnest(jobs) as j);
  hi    constant bigint := (select max(j) from unnest(jobs) as j);
  n     constant int := cardinality(jobs);
  slot  int;
  found_rows record;
begin
  begin
    -- A job's id is its first position. A lane is probed for the ids, or for its own positions between them if those are fewer.
    with near as materialized (
      select l.lane_id,
             array(select r.lane_seq from {schema}.ready_entries r where r.lane_id = l.lane_id and r.lane_seq between lo and hi limit n) as positions
        from {schema}.queue_lanes l
       where l.lane_id >= 0
    ),
    own as (
      select r.*
        from near p
       cross join lateral (select r.ready_slot, r.lane_id, r.lane_seq, r.job_id, r.kind, r.run_lease
                             from {schema}.ready_entries r
                            where r.lane_id = p.lane_id and r.moved_job_id is null
                              and r.lane_seq = any (case when cardinality(p.positions) = n then jobs
                                                         else array(select unnest(p.positions) intersect select unnest(jobs)) end)
                           offset 0) as r
       where p.positions <> '{}'
       union all
      select r.ready_slot, r.lane_id, r.lane_seq, r.job_id, r.kind, r.run_lease
        from {schema}.ready_entries r
       where r.moved_job_id = any (jobs) and r.moved_job_id is not null
    )
    select array_agg(o.ready_slot) as slots, array_agg(o.lane_id) as lanes, array_agg(o.lane_seq) as positions,
           array_agg(distinct o.kind) filter (
             where o.run_lease > 0 or exists (select from {schema}.promises p where p.job_id = o.job_id and p.name > '' offset 0)) as kinds
      into found_rows
      from own o;
    raise exception using errcode = 'AWA01', message = 'releases the locks';
  exception when sqlstate 'AWA01' then
    null;
  end;
  -- A prune may have emptied the slot since. No position is used twice, so the update then finds nothing.
  for slot in select distinct unnest(found_rows.slots) order by 1 loop
    execute format(
      'update %1$I.ready_entries_%2$s r set args = ''null'', payload = null
        where r.ctid = any (array(select e.ctid
                                    from unnest($1, $2, $3) as w (slot, lane_id, lane_seq)
                                   cross join lateral (select e.ctid from %1$I.ready_entries_%2$s e
                                                        where e.lane_id = w.lane_id and e.lane_seq = w.lane_seq offset 0) as e
                                   where w.slot = %2$s))
          and (r.args <> ''null'' or r.payload is not null)', {schema_name}, slot)
      using found_rows.slots, found_rows.lanes, found_rows.positions;
  end loop;
  return found_rows.kinds;
end
{quote};

-- Empties the promises of such jobs. The caller has locked their registrations.
create or replace function {schema}.scrub_promises(jobs bigint[]) returns void
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan
as {quote}
declare
  readers bigint[];
  needed  bigint[];
begin
  update {schema}.promises p set body = null, kept_body = null, enqueued_at = null
   where p.job_id = any (jobs) and p.name = '' and (p.body is not null or p.kept_body is not null);
  delete from {schema}.failure_hooks h where h.job_id = any (jobs);
  delete from {schema}.watches w where w.job_id = any (jobs);

  -- A sender locks a mailbox before its receiver, so this does too.
  perform from {schema}.promises p where p.job_id = any (jobs) and p.last_read is not null order by p.job_id, p.name for no key update;
  -- A signal still answers its senders, and only a parent's journal shows which children it has abandoned (leaf/page_of_needs.sql).
  delete from {schema}.promises p
   where p.job_id = any (jobs) and p.name <> '' and p.kind <> 'signal'
     and not exists (select from {schema}.needs n where n.job_id = p.job_id and n.child is not null offset 0);
  update {schema}.promises p
     set name = {schema}.erased_name(p.name)
                || case when p.name like E'%\thandled' then E'\thandled' when strpos(p.name, E'\t') > 0 then E'\t' else '' end,
         value = case when p.name like E'%\thandled' and p.value is not null then
                   (select coalesce(jsonb_object_agg({schema}.erased_name(w.key), w.value), '{}')
                      from jsonb_each(case when jsonb_typeof(p.value) = 'object' then p.value end) as w
                     where jsonb_typeof(w.value) in ('number', 'null')) end,
         address = case when starts_with(p.address, chr(31)) then p.address else chr(31) || {schema}.erased_name(p.address) end,
         outcome = case when p.kind = 'signal' then coalesce(p.outcome, 'cancelled') else p.outcome end,
         settled_at = case when p.kind = 'signal' and p.outcome is null then statement_timestamp() else p.settled_at end,
         receiver = null
   where p.job_id = any (jobs) and p.name <> '';
  delete from {schema}.messages m where m.job_id = any (jobs);

  -- The jobs that read an outcome, directly or through a batch, and those of them that can still run.
  with reads as materialized (
    select n.on_job, o.job_id
      from {schema}.needs n
     cross join lateral (select n.job_id
                          union all
                         select b.job_id
                           from {schema}.needs b
                          where b.on_job = n.job_id
                            and (select p.kind = 'batch' from {schema}.promises p where p.job_id = n.job_id and p.name = '')
                         offset 0) as o
     where n.on_job = any (jobs)
  ),
  can_run as materialized (
    select o.job_id
      from (select distinct r.job_id from reads r) as o
     where (select case when p.kind <> 'job' or p.outcome = 'completed' then false
                        else p.body is not null or p.kept_body is not null or {schema}.job_state(p.job_id) <> 'completed' end
              from {schema}.promises p where p.job_id = o.job_id and p.name = '')
  )
  select array(select r.job_id from reads r except select c.job_id from can_run c),
         array(select distinct r.on_job from reads r where r.job_id in (select c.job_id from can_run c))
    into readers, needed;
  update {schema}.promises p set value = null
   where p.job_id = any (readers) and p.kind = 'wait' and p.awaited = any (jobs) and p.value is not null;
  update {schema}.promises p set value = to_jsonb('{ERASED_ERROR}'::text)
   where p.job_id = any (jobs) and p.name = '' and p.outcome is distinct from 'completed' and p.value is not null;
  -- A repeated erasure must find what stays for now.
  update {schema}.promises p set terms = null
   where p.job_id = any (array(select unnest(jobs) except select unnest(needed))) and p.name = '' and p.terms is not null;
  -- Without its handle, nothing can mistake the missing result for `null`.
  update {schema}.promises p set value = null, secret = null
   where p.job_id = any (array(select unnest(jobs) except select unnest(needed)))
     and p.name = '' and p.outcome = 'completed' and p.value is not null;
end
{quote};

-- Removes the errors of these kinds from workers' reports, which name no jobs. It skips locked reports, so that deletions of different
-- jobs don't wait for each other. The attempts' errors keep their counts, because the doctor takes a retry without an error for progress.
create or replace function {schema}.scrub_reports(failed_kinds text[]) returns void
language plpgsql volatile
set search_path = pg_catalog, pg_temp set jit = off
as {quote}
declare
  erased constant text := '(erased with a job of this kind)';
begin
  update {schema}.time_reports t
     set errors = array(select case when t.kinds[e.place] = any (failed_kinds) then erased else e.error end
                          from unnest(t.error_places, t.errors) with ordinality as e (place, error, number)
                         order by e.number),
         (try_places, try_errors, try_counts) = (
           select coalesce(array_agg(e.place order by e.number), '{}'), coalesce(array_agg(e.error order by e.number), '{}'),
                  coalesce(array_agg(e.count order by e.number), '{}')
             from unnest(t.try_places, t.try_errors, t.try_counts) with ordinality as e (place, error, count, number)
            where t.kinds[e.place] <> all (failed_kinds))
   where t.ctid = any (array(
     select r.ctid from {schema}.time_reports r
      where r.reported_at > '-infinity'
        and exists (select from unnest(r.error_places || r.try_places, r.errors) as e (place, error)
                     where r.kinds[e.place] = any (failed_kinds) and e.error is distinct from erased)
        for update skip locked));
end
{quote};

-- Removes the data of jobs that are stored in no state, and returns their ids. It has its owner's privileges, because no role may
-- update a ready row.
--
-- If `are_deleted`, the transaction has just deleted the jobs from the history, and `failed_kinds` has the kinds of those with a failed
-- attempt. Otherwise it takes the jobs that have a registration and are no longer stored, such as pruned jobs.
create or replace function {schema}.scrub_jobs(jobs bigint[], are_deleted boolean, failed_kinds text[]) returns bigint[]
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan
as {quote}
declare
  registered bigint[];
  gone       bigint[];
  kinds      text[];
begin
  if jobs = '{}' then
    return jobs;
  end if;
  -- Excludes a restore from a kept body, a new dependant and the sweep. The later statements see those that came first.
  registered := array(select p.job_id from {schema}.promises p
                       where p.job_id = any (jobs) and p.name = '' and p.kind = 'job'
                       order by p.job_id
                         for update);
  if are_deleted then
    begin
      -- A damaged job can have a second row, which may need its ready row.
      gone := array(select unnest(jobs) except select d.job_id from {schema}.done_entries d where d.job_id = any (jobs) order by 1);
      raise exception using errcode = 'AWA01', message = 'releases the locks';
    exception when sqlstate 'AWA01' then
      null;
    end;
  else
    gone := array(select j from unnest(registered) as j where {schema}.job_state(j) is null order by j);
  end if;
  if gone = '{}' then
    return gone;
  end if;
  kinds := failed_kinds || {schema}.scrub_ready_rows(gone);
  delete from {schema}.attempt_progress a where a.job_id = any (gone) and a.run_lease > 0;
  delete from {schema}.attempt_state a where a.job_id = any (gone);
  registered := array(select unnest(registered) intersect select unnest(gone));
  if registered <> '{}' then
    perform {schema}.scrub_promises(registered);
  end if;
  if kinds <> '{}' then
    -- A worker with many kinds reports the rest under one name.
    perform {schema}.scrub_reports(kinds || '{OTHER_KINDS}'::text);
  end if;
  return gone;
end
{quote};
