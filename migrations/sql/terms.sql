-- Lets an erasure find the promises of a job whose args a prune has dropped (docs/internals/erasure.md). Part of functions.sql, whose
-- rules apply.

-- The digests of what a selection can say about a job: its queue, its kind, each tag, and each scalar in its args with its path.
-- A selection's own terms come from a job that has only what it seeks.
--
-- An outcome's transaction may compute them, so the work is bounded: long arrays are skipped, and the shallowest values come first.
-- The path of an array or object that may not have been read whole is a term too: a gap. With `all_gaps`, every path is one, so a job
-- that may have a sought value shares a term with it.
create or replace function {schema}.search_terms(queue text, kind text, args jsonb, tags jsonb, all_gaps boolean default false) returns bigint[]
language plpgsql stable
set search_path = pg_catalog, pg_temp set jit = off set plan_cache_mode = force_generic_plan
as {quote}
declare
  elements_max constant int := 100;
  nodes_max    constant int := 1000;
begin
  return array(
    -- As in a selection, an array adds nothing to the path, and an array in an array has none.
    with recursive nodes (path, value, depth) as (
      select case when jsonb_typeof(args) = 'object' then ''::bytea end, args, 0
       union all
      select c.*, n.depth + 1
        from nodes n
       cross join lateral (
         select sha256(n.path || convert_to(e.key, 'UTF8')), e.value
           from jsonb_each(case when jsonb_typeof(n.value) = 'object' then n.value end) as e
          union all
         select case when jsonb_typeof(e.value) <> 'array' then n.path end, e.value
           from jsonb_array_elements(case when jsonb_typeof(n.value) <> 'array' then null
                                          when jsonb_array_length(n.value) <= elements_max then n.value end) as e) as c
       where jsonb_typeof(n.value) in ('object', 'array')
    ),
    first_nodes as materialized (select * from nodes limit nodes_max),
    terms (term) as (
      select 'arg ' || encode(n.path, 'hex')
             || case when jsonb_typeof(n.value) = 'number' then trim_scale(n.value::numeric)::text else n.value::text end
        from first_nodes n
       where jsonb_typeof(n.value) not in ('object', 'array')
       union all
      select 'gap ' || encode(n.path, 'hex')
        from first_nodes n
       where case when all_gaps then true
                  when jsonb_typeof(n.value) not in ('object', 'array') then false
                  when n.depth >= (select max(f.depth) - 1 from first_nodes f having count(*) = nodes_max) then true
                  when jsonb_typeof(n.value) = 'array' then jsonb_array_length(n.value) > elements_max end
       union all
      select 'tag ' || t.value::text from jsonb_array_elements(case when jsonb_typeof(tags) = 'array' then tags end) as t
       union all
      values ('queue ' || queue), ('kind ' || kind)
    )
    select distinct ('x' || encode(substr(sha256(convert_to(t.term, 'UTF8')), 1, 8), 'hex'))::bit(64)::bigint
      from terms t
     where t.term is not null);
end
{quote};

-- Whether a job has a value that no scrub has emptied. Without terms, it was then stored by v063.
create or replace function {schema}.holds_values(job bigint) returns boolean
language sql stable
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
  select exists (select from {schema}.promises p where p.job_id = $1 and p.name = '' and p.kind = 'job')
     and exists (select from {schema}.promises p
                  where p.job_id = $1 and not starts_with(p.name, 'erased:') and p.value <> to_jsonb('{ERASED_ERROR}'::text))
{quote};

-- Replaces the terms of a job, if it is registered. Returns true.
create or replace function {schema}.put_terms(job bigint, lane bigint, kind text, args jsonb, tags jsonb) returns boolean
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
begin
  update {schema}.promises p set terms = {schema}.search_terms((select l.queue from {schema}.queue_lanes l where l.lane_id = $2), $3, $4, $5)
   where p.job_id = $1 and p.name = '';
  return true;
end
{quote};

-- Gives terms to the registered jobs of these attempts that have none, from their ready rows. Returns true.
create or replace function {schema}.store_terms(jobs bigint[], slots int[], receipts bigint[]) returns boolean
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan
as {quote}
declare
  attempt record;
  place   record;
  body    record;
begin
  for attempt in
    select a.* from unnest(jobs, slots, receipts) as a (job_id, slot, receipt_id)
     where a.receipt_id is not null
       and (select p.terms is null from {schema}.promises p where p.job_id = a.job_id and p.name = '')
  loop
    begin
      select b.ready_slot, b.lane_id, b.lane_seqs[attempt.receipt_id - b.batch_id + 1] as lane_seq into place
        from {schema}.lease_claim_batches b
       where b.claim_slot = attempt.slot and b.batch_id = attempt.receipt_id - attempt.receipt_id % {CLAIM_ROWS_MAX};
      if not found then
        select c.ready_slot, c.lane_id, c.lane_seq into place from {schema}.lease_claims c where c.receipt_id = attempt.receipt_id limit 1;
      end if;
      select r.kind, r.args, r.payload -> 'tags' as tags into body
        from {schema}.ready_entries r
       where r.ready_slot = place.ready_slot and r.lane_id = place.lane_id and r.lane_seq = place.lane_seq;
      raise exception using errcode = 'AWA01', message = 'releases the locks';
    exception when sqlstate 'AWA01' then
      null;
    end;
    perform {schema}.put_terms(attempt.job_id, place.lane_id, body.kind, body.args, body.tags) where body.kind is not null;
  end loop;
  return true;
end
{quote};
