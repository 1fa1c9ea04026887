-- Converts the stored forms whose conversion needs today's functions. Part of functions.sql. It runs only in the transaction that
-- applies v064, which has locked `promises`.
do {quote}
declare
  revived bigint[];
begin
  if pg_catalog.current_setting('awa.has_applied_v064', true) is distinct from 'true' then
    return;
  end if;
  -- A migration tool's transaction may go on to another installation.
  set local awa.has_applied_v064 = '';
  if not exists (select from {schema}.promises) then
    return;
  end if;
  set local enable_seqscan = off;
  set local jit = off;

  -- A failure before v062 did not record its doubt. It has at most a kept body, or else its last error.
  update {schema}.promises p set is_in_doubt = true
   where p.name = '' and p.outcome = 'failed' and p.is_in_doubt is null
     and (select {job_in_doubt}
            from (select p.job_id, coalesce(p.kept_body -> 'payload',
                                            jsonb_build_object('errors', jsonb_build_object('error', p.value))) as payload) as j);

  -- Until v063, a needed failure had a kept body too. A failure that was pruned before v063 keeps it, as its only copy.
  update {schema}.promises p set kept_body = null, enqueued_at = null
   where p.name = '' and p.outcome = 'failed' and p.kept_body is not null
     and (select true from {schema}.done_entries d where d.job_id = p.job_id and d.state = 'failed' limit 1);

  -- A retry before v057 left its job's registration settled, and so did one of v063 that raced with the sweep. Locating a job is slow,
  -- so cheaper probes first rule out the jobs that are in the history, or were pruned or discarded.
  revived := array(
    select p.job_id from {schema}.promises p
     where p.name = '' and p.kind = 'job' and p.outcome in ('failed', 'cancelled')
       and case when exists (select from {schema}.done_entries d where d.job_id = p.job_id and d.state in ('failed', 'cancelled') offset 0)
                then false
                when (select true from {deferred_by_id} where d.job_id between p.job_id and p.job_id order by d.job_id limit 1) then true
                when exists (select from {schema}.ready_entries r where r.moved_job_id = p.job_id and r.run_lease >= p.run_lease offset 0)
                then {schema}.job_state(p.job_id) not in ('completed', 'failed', 'cancelled') end);
  -- reopen_jobs would also restart the timers that these jobs have begun since.
  update {schema}.promises p set earlier_outcome = p.outcome, outcome = null, run_lease = null, settled_at = null
   where p.job_id = any (revived) and p.name = '';
  perform {schema}.reopen_jobs(array(
    select b.job_id from {schema}.promises b
     where b.job_id = any (array(select n.job_id from {schema}.needs n where n.on_job = any (revived) and n.gates))
       and b.name = '' and b.is_strict and b.outcome = 'failed'));
end
{quote};
