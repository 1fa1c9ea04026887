-- Deletes what the jobs and batches $jobs own. A registration stays while another one needs it, and such a batch
-- keeps its members. Under LockDuePromises.sql, and as a later statement, so that it sees every dependant that got the
-- lock first.
--
-- Only a job's journal shows which children it has abandoned. So its registration, steps, waits and needs on children stay while
-- a child is pending or can be retried, or a member or attached descendant of that child. The search ends at successes and after
-- ten levels, so that an endless chain of jobs still expires.
--
-- @param $jobs bigint[]
with parents as materialized (
  select j.job_id
    from unnest($jobs::bigint[]) as j (job_id)
   where exists (
     with recursive below (job_id, depth, is_batch, is_open) as (
       select j.job_id, 0, false, false
        union
       select p.job_id, b.depth + 1, p.kind = 'batch',
              p.outcome is null
              or exists (select from {schema}.done_entries d where d.job_id = p.job_id and d.state in ('failed', 'cancelled') offset 0)
         from below b
        cross join lateral (select n.on_job from {schema}.needs n
                             where n.job_id between b.job_id and b.job_id
                               and (b.is_batch or n.child = 'attached' or n.child is not null and b.depth = 0)
                             order by n.job_id offset 0) as n
        cross join lateral (select p.job_id, p.kind, p.outcome from {schema}.promises p
                             where p.job_id = n.on_job and p.name = '' and p.outcome is distinct from 'completed' offset 0) as p
        where b.depth < 10)
     select from below b where b.is_open)
),
needed as materialized (
  select j.job_id, (select p.kind from {schema}.promises p where p.job_id = j.job_id and p.name = '') as kind
    from unnest($jobs::bigint[]) as j (job_id)
   where exists (select from {schema}.needs n where n.on_job = j.job_id offset 0)
      or j.job_id = any (array(select k.job_id from parents k))
),
needs_gone as (
  delete from {schema}.needs n
   where n.job_id = any (array(select unnest($jobs::bigint[]) except select k.job_id from needed k where k.kind = 'batch'))
     and (n.child is null or n.job_id <> all (array(select k.job_id from parents k)))
),
watches_gone as (delete from {schema}.watches w where w.job_id = any ($jobs::bigint[])),
bodies_gone as (
  update {schema}.promises p set body = null, kept_body = null, enqueued_at = null
   where p.job_id = any (array(select k.job_id from needed k)) and p.name = '' and (p.body is not null or p.kept_body is not null)
),
hooks_gone as (delete from {schema}.failure_hooks h where h.job_id = any ($jobs::bigint[]))
delete from {schema}.promises p
 where p.job_id = any ($jobs::bigint[]) and (p.name <> '' or p.job_id <> all (array(select k.job_id from needed k)))
   and (p.kind not in ('step', 'wait') or p.job_id <> all (array(select k.job_id from parents k)))
