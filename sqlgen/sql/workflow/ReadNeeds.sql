-- Reads up to $2 bigint needs: those on the jobs and batches $1 bigint[] if $3 bool, or else those that they have.
--
-- Columns, by owner and target: gates bool; child text; wait text, see core's `Waited`. For the owner: job_id bigint, kind text,
-- outcome text, earlier_outcome text, is_strict bool, is_stopped bool, is_kept bool. For the target the same, with `on_` before
-- each name.
select n.gates, n.child,
       case when not n.gates then (
         select case when min(w.settled_at) filter (where w.has_failed) < max(w.settled_at) filter (where w.kind = 'step') then 'handled'
                     when bool_or(w.has_failed) then 'failed'
                     when bool_or(w.awaited = n.on_job and w.outcome = 'timed_out') then 'handled'
                     -- Only caught failures and markers have a tab in their names.
                     when max(w.settled_at) filter (where strpos(w.name, E'\t') > 0)
                          > min(w.settled_at) filter (where w.awaited = n.on_job and w.kind = 'step') then 'handled'
                     when bool_or(w.awaited = n.on_job and w.kind = 'wait') then 'begun' end
           from (select e.*, e.awaited = n.on_job and e.outcome in ('failed', 'cancelled') as has_failed
                   from {schema}.promises e where e.job_id = n.job_id) as w) end as wait,
       o.job_id, o.kind, o.outcome, o.earlier_outcome, o.is_strict is true as is_strict, o.body is not null as is_stopped,
       o.kept_body is not null as is_kept, t.kept_body is not null as on_is_kept,
       t.job_id as on_job_id, t.kind as on_kind, t.outcome as on_outcome, t.earlier_outcome as on_earlier_outcome,
       t.is_strict is true as on_is_strict, t.body is not null as on_is_stopped
  from (select n.* from {schema}.needs n
         where case when $3::bool then n.on_job = any ($1::bigint[]) else n.job_id = any ($1::bigint[]) end
         order by n.job_id, n.on_job
         limit $2) as n
 cross join lateral (select p.* from {schema}.promises p where p.job_id = n.job_id and p.name = '' offset 0) as o
 cross join lateral (select p.* from {schema}.promises p where p.job_id = n.on_job and p.name = '' offset 0) as t
 order by n.job_id, n.on_job
