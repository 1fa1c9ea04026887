-- Deletes what the jobs and batches $1 bigint[] own. A registration stays while another one needs it, and such a batch
-- keeps its members. Under LockDuePromises.sql, and as a later statement, so that it sees every dependant that got the
-- lock first.
with needed as materialized (
  select j.job_id, (select p.kind from {schema}.promises p where p.job_id = j.job_id and p.name = '') as kind
    from unnest($1::bigint[]) as j (job_id)
   where exists (select from {schema}.needs n where n.on_job = j.job_id offset 0)
),
needs_gone as (
  delete from {schema}.needs n
   where n.job_id = any (array(select unnest($1::bigint[]) except select k.job_id from needed k where k.kind = 'batch'))
),
watches_gone as (delete from {schema}.watches w where w.job_id = any ($1::bigint[])),
bodies_gone as (
  update {schema}.promises p set body = null, kept_body = null, enqueued_at = null
   where p.job_id = any (array(select k.job_id from needed k)) and p.name = '' and (p.body is not null or p.kept_body is not null)
),
hooks_gone as (delete from {schema}.failure_hooks h where h.job_id = any ($1::bigint[]))
delete from {schema}.promises p
 where p.job_id = any ($1::bigint[]) and (p.name <> '' or p.job_id <> all (array(select k.job_id from needed k)))
