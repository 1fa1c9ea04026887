-- Locks up to $1 bigint registrations that are due for review, skipping those that others have locked, and then locates the
-- jobs that have not succeeded.
--
-- Columns: job_id bigint, is_batch bool, settled_at timestamptz, state text (NULL if the job is gone or has succeeded),
-- watches bigint (the job that its watch is on), now timestamptz.
with due as materialized (
  select p.job_id, p.kind, p.outcome, p.settled_at
    from {schema}.promises p
   where p.check_at <= statement_timestamp()
   order by p.check_at
   limit $1
     for update skip locked
)
select p.job_id, p.kind = 'batch' as is_batch, p.settled_at, statement_timestamp() as now,
       (select w.on_job from {schema}.watches w where w.job_id = p.job_id) as watches,
       case when p.kind = 'job' and p.outcome is distinct from 'completed' then
         coalesce((select d.state from {schema}.deferred_jobs d where d.job_id between p.job_id and p.job_id order by d.job_id limit 1),
                  {schema}.job_state(p.job_id) collate "C") end as state
  from due p
 order by p.job_id
