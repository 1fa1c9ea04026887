-- Erasure for SQL and Python (docs/internals/erasure.md). Part of functions.sql, whose rules apply.

-- The stored and the pruned jobs whose args have these values, and their attached descendants, by id. The terms of the
-- undecided jobs cannot tell.
create or replace function {schema}.jobs_to_erase(sought jsonb, out jobs bigint[], out undecided bigint[])
language plpgsql volatile
set search_path = pg_catalog, pg_temp set jit = off
as {quote}
#variable_conflict use_variable
declare
  is_valid boolean;
  path     jsonpath;
  terms    bigint[];
  as_texts bigint[];
  gaps     text[];
begin
  -- As in a selection, arrays are searched, and a number or a boolean also matches its text.
  with recursive nodes (accessor, opening, closing, value) as (
    select '$', '', '', sought
     union all
    select n.accessor || '.' || to_jsonb(e.key)::text, n.opening || '{' || to_jsonb(e.key)::text || ':', n.closing || '}', e.value
      from nodes n, jsonb_each(case when jsonb_typeof(n.value) = 'object' then n.value end) as e
  )
  select bool_and(n.opening <> '' and jsonb_typeof(n.value) not in ('object', 'array')),
         ('lax $.type() == "object"'
          || string_agg(format(' && (%1$s == %2$s || %1$s == %3$s)', n.accessor, v.literal, v.as_text), '')
             filter (where jsonb_typeof(n.value) not in ('object', 'array')))::jsonpath,
         array_agg(({schema}.search_terms(null, null, (n.opening || v.literal || n.closing)::jsonb, null))[1]),
         array_agg(({schema}.search_terms(null, null, (n.opening || v.as_text || n.closing)::jsonb, null))[1]),
         array_agg({schema}.search_terms(null, null, (n.opening || v.literal || n.closing)::jsonb, null, true)::text)
    into is_valid, path, terms, as_texts, gaps
    from nodes n, lateral (select n.value::text, to_jsonb(coalesce(n.value #>> '{}', 'null'))::text) as v (literal, as_text)
   where jsonb_typeof(n.value) <> 'object' or n.value = '{}';
  if is_valid is not true then
    raise exception 'args must be a JSON object without arrays or empty objects, such as {"customer": 42}' using errcode = '22023';
  end if;
  begin
    -- One snapshot covers all three, so a job that moves meanwhile is found.
    jobs := array(select j.job_id from {schema}.live_jobs j where j.args @@ path
                   union
                  select j.job_id from {schema}.terminal_jobs j where j.args @@ path
                   union
                  select p.job_id from {schema}.promises p
                   where p.name = ''
                     and (coalesce(p.body, p.kept_body) -> 'args' @@ path
                          or p.terms && (terms || as_texts)
                             and (select bool_and(p.terms && array[t.term, t.as_text]) from unnest(terms, as_texts) as t (term, as_text))));
    raise exception using errcode = 'AWA01', message = 'releases the locks';
  exception when sqlstate 'AWA01' then
    null;
  end;
  jobs := array(
    with recursive tree (job_id, is_batch) as (
      select unnest(jobs), false
       union
      select n.on_job, (select p.kind = 'batch' from {schema}.promises p where p.job_id = n.on_job and p.name = '')
        from tree t
       cross join lateral (select n.on_job from {schema}.needs n where n.job_id = t.job_id and (t.is_batch or n.child = 'attached') offset 0) as n)
    select t.job_id from tree t where t.is_batch is not true order by t.job_id);
  undecided := array(
    with sought as materialized (select t.gaps::bigint[] || t.as_text as terms from unnest(gaps, as_texts) as t (gaps, as_text))
    select p.job_id from {schema}.promises p
     where p.name = '' and p.body is null and p.kept_body is null
       and case when exists (select from sought s where not p.terms && s.terms) then false
                when p.terms is null and not {schema}.holds_values(p.job_id) then false
                else {schema}.job_state(p.job_id) is null end
    except select unnest(jobs));
end
{quote};

-- Nothing is deleted while a job is unfinished, because a repeated call finds descendants through their ancestors' args.
create or replace function {schema}.erase(args jsonb, grace interval default '10 s') returns table (job_id bigint, outcome text)
language plpgsql volatile
set search_path = pg_catalog, pg_temp set jit = off
as {quote}
#variable_conflict use_column
declare
  jobs       bigint[];
  unfinished bigint[];
  raced      bigint[];
  undecided  bigint[];
begin
  if current_setting('transaction_isolation') not in ('read committed', 'read uncommitted') then
    raise exception 'erasing jobs needs a read committed transaction, and this one is %',
      current_setting('transaction_isolation') using errcode = '25001';
  end if;
  select f.jobs, f.undecided into jobs, undecided from {schema}.jobs_to_erase(erase.args) as f;
  delete from {schema}.failure_hooks h where h.job_id = any (jobs);
  unfinished := array(select j from unnest(jobs) as j where {schema}.job_state(j) not in ('completed', 'failed', 'cancelled'));
  if unfinished <> '{}' then
    perform {schema}.cancel(j, grace) from unnest(unfinished) as j;
    return query select unnest(unfinished), 'cancelling';
    return;
  end if;

  raced := array(select j from unnest(jobs) as j where case when {schema}.delete_finished(j) then false else {schema}.job_state(j) is not null end);
  -- The jobs that needed a result may have gone since.
  perform {schema}.scrub_jobs(jobs, false, '{}');
  perform {schema}.await_standby();
  return query
  select j, case when j = any (raced) then 'raced' else 'erased' end from unnest(jobs) as j
   union all
  select p.job_id, 'still_needed' from {schema}.promises p
   where p.job_id = any (jobs) and p.name = ''
     and (p.outcome = 'completed' and p.value is not null
          or exists (select from {schema}.needs n
                       join {schema}.promises w on w.job_id = n.job_id and w.kind = 'wait' and w.awaited = n.on_job and w.value is not null
                      where n.on_job = p.job_id))
   union all
  select p.job_id, 'hook_has_run' from {schema}.promises p where p.job_id = any (jobs) and p.name = '' and p.has_run_hook
   union all
  select d.job_id, 'detached'
    from (select n.on_job from {schema}.needs n where n.job_id = any (jobs) and n.child = 'detached' except select unnest(jobs)) as d (job_id)
   union all
  select h.job_id, 'halts_key' from {schema}.halted_keys h where h.job_id = any (jobs)
   union all
  select unnest(undecided), 'undecided'
   order by 1, 2;
end
{quote};
comment on function {schema}.erase(jsonb, interval) is
  'Erases the jobs whose args have these values, with their descendants and their data. Repeat it in a new transaction while it returns `cancelling` or `raced`.';
