-- Forgets promises of the job $job: the first that was settled of those named in $names, all that were settled after it,
-- and all that are unsettled. A signal keeps its row, and so its token. The children of forgotten steps are detached.
-- Doubt markers stay, because forgetting a step does not undo its effect.
--
-- @param $job bigint, $names text[]
with start as materialized (
  select min(p.settled_at) as at from {schema}.promises p where p.job_id = $job and p.name = any ($names::text[])
),
-- A sender locks a mailbox before its receiver, so this does too.
mailboxes as materialized (
  select from {schema}.promises p where p.job_id = $job and p.last_read is not null order by p.name for no key update
),
reopened as (
  update {schema}.promises p set outcome = null, value = null, settled_at = null, sent_at = null, deadline = null
   where p.job_id = $job and p.kind = 'signal' and (p.settled_at is null or p.settled_at >= (select at from start))
     and (select count(*) >= 0 from mailboxes)
),
forgotten as (
  delete from {schema}.promises p
   where p.job_id = $job and p.name <> '' and p.kind <> 'signal' and (p.settled_at is null or p.settled_at >= (select at from start))
     and strpos(p.name, chr(31) || 'doubt ') = 0
  returning p.kind, p.awaited
)
update {schema}.needs n set child = 'detached'
 where n.job_id = $job and n.child = 'attached' and n.on_job = any (array(select f.awaited from forgotten f where f.kind = 'step'))
