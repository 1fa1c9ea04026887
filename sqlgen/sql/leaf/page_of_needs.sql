-- Reads up to $limit needs: those on the jobs and batches $jobs if $on_them, or else those that they have. It begins after the
-- need of $after_owner on $after_target.
--
-- The index on targets has no order of owners. So up to ten pages are read from it and sorted, and more are found by walking the
-- primary key, which all pages together do once. A limit in a subquery makes the planner prefer a scan that can stop early.
--
-- Rows come by owner and target. Columns of the target have `on_` before their names.
--
-- @param $jobs bigint[], $on_them boolean, $after_owner bigint, $after_target bigint, $limit bigint
-- @return gates boolean, child text
-- @return abandoned text, wait text: see core's `Abandoned` and `Waited`.
-- @return job_id bigint, kind text, outcome text, earlier_outcome text, is_strict boolean, is_stopped boolean, is_kept boolean
-- @return on_is_kept boolean, is_deliberate boolean, on_is_deliberate boolean, has_run_hook boolean, on_has_run_hook boolean
-- @return on_job_id bigint, on_kind text, on_outcome text, on_earlier_outcome text, on_is_strict boolean, on_is_stopped boolean
with by_target as materialized (
  select n.* from {schema}.needs n
   where $on_them::bool and n.on_job = any ($jobs::bigint[])
   order by n.on_job limit (select least($limit::bigint, 1e15) * 10)
),
size as (select count(*) / 10 >= $limit as is_large from by_target),
page as (
  (select n.* from by_target n
    where not (select is_large from size) and (n.job_id, n.on_job) > ($after_owner::bigint, $after_target::bigint))
  union all
  (select n.* from {schema}.needs n
    where $on_them and (select is_large from size) and (n.job_id, n.on_job) > ($after_owner, $after_target)
      and (n.on_job = any ($jobs)) is true
    order by n.job_id, n.on_job limit (select $limit))
  union all
  (select n.*
     from (select distinct j from unnest($jobs) as j where j >= $after_owner order by j) as j (job_id)
    cross join lateral (select n.* from {schema}.needs n
                         -- With an equality, one large batch would make the planner scan the index on targets for each job.
                         where (n.job_id, n.on_job) > (j.job_id, case when j.job_id = $after_owner then $after_target else 0 end)
                           and n.job_id <= j.job_id
                         order by n.job_id, n.on_job limit (select $limit)) as n
    where not $on_them
    order by j.job_id, n.on_job limit (select $limit))
  order by job_id, on_job
  limit $limit
)
select n.gates, n.child, w.abandoned,
       case when w.abandoned is not null or w.failed_at < w.last_step then 'handled'
            when w.failed_at is not null then 'failed'
            when w.last_caught > w.spawned_at then 'handled'
            when w.has_succeeded or w.open_waits is not null then 'begun'
            when w.has_timed_out then 'handled' end as wait,
       o.job_id, o.kind, o.outcome, o.earlier_outcome, o.is_strict is true as is_strict, o.body is not null as is_stopped,
       o.kept_body is not null as is_kept, t.kept_body is not null as on_is_kept,
       o.counts_as_deliberate as is_deliberate, t.counts_as_deliberate as on_is_deliberate,
       o.has_run_hook, t.has_run_hook as on_has_run_hook,
       t.job_id as on_job_id, t.kind as on_kind, t.outcome as on_outcome, t.earlier_outcome as on_earlier_outcome,
       t.is_strict is true as on_is_strict, t.body is not null as on_is_stopped
  from page n
 cross join lateral (select p.*, {is_deliberate} as counts_as_deliberate
                       from {schema}.promises p where p.job_id = n.job_id and p.name = '' offset 0) as o
 cross join lateral (select p.*, {is_deliberate} as counts_as_deliberate
                       from {schema}.promises p where p.job_id = n.on_job and p.name = '' offset 0) as t
  left join lateral (
    select w.*,
           case when n.child is null then null
                when w.failed_at is not null then case when w.failed_at < w.last_step or o.outcome = 'completed' then 'caught' end
                when w.has_succeeded then null
                when w.open_waits is not null then
                  case when o.outcome = 'completed' or w.last_bare_marker > w.spawned_at
                         or jsonb_path_query_array(w.dropped, '$[*].keyvalue().key') ?& w.open_waits then 'dropped' end
                when w.spawned_at is null then 'replaced'
                when w.has_timed_out then 'timed_out'
                when jsonb_path_query_array(w.dropped, '$[*].*') @> to_jsonb(n.on_job) then 'dropped' end as abandoned
      from (select min(e.settled_at) filter (where e.awaited = n.on_job and e.kind = 'step') as spawned_at,
                   min(e.settled_at) filter (where e.is_wait and e.outcome in ('failed', 'cancelled')) as failed_at,
                   bool_or(e.is_wait and e.outcome = 'completed') as has_succeeded,
                   bool_or(e.is_wait and e.outcome = 'timed_out') as has_timed_out,
                   array_agg(e.name) filter (where e.is_wait and e.outcome is null) as open_waits,
                   max(e.settled_at) filter (where e.kind = 'step') as last_step,
                   -- Only caught failures and markers have a tab in their names.
                   max(e.settled_at) filter (where strpos(e.name, E'\t') > 0) as last_caught,
                   -- A marker lists the waits that were dropped. One without a value, as stored before v063, may mean any.
                   jsonb_agg(e.value) filter (where e.is_marker and e.value @> '{}' and e.value <> '{}') as dropped,
                   max(e.settled_at) filter (where e.is_marker and e.value is null) as last_bare_marker
              from (select e.*, e.awaited = n.on_job and e.kind = 'wait' as is_wait, e.name like E'%\thandled' as is_marker
                      from {schema}.promises e where e.job_id = n.job_id) as e) as w
     where not n.gates
    offset 0) as w on true
 order by n.job_id, n.on_job
