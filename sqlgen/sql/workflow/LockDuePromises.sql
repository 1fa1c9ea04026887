-- Locks up to $limit registrations that are due for review, skipping those that others have locked, and then locates the
-- jobs that have not succeeded. A pruned dependant that its parents stopped, and a strict batch that failed, keep their outcome
-- as their state while a retry can still reach them: an ancestor is pending, can be retried, or was settled within the last
-- $kept_us microseconds. So do they, and any job whose body is kept, while a job that is pending or can be retried needs them.
--
-- @param $limit bigint, $kept_us bigint
-- @return job_id bigint, is_batch boolean, is_tracked boolean, settled_at timestamptz, now timestamptz
-- @return watches bigint: the job that its watch is on.
-- @return state text: NULL if the job is gone or has succeeded.
with due as materialized (
  select p.job_id, p.kind, p.outcome, p.settled_at, p.secret, {is_stopped} as is_stopped, p.kept_body is not null as is_kept
    from {schema}.promises p
   where p.check_at <= statement_timestamp()
   order by p.check_at
   limit $limit
     for update skip locked
)
select p.job_id, p.kind = 'batch' as is_batch, p.secret is not null as is_tracked, p.settled_at, statement_timestamp() as now,
       (select w.on_job from {schema}.watches w where w.job_id = p.job_id) as watches,
       coalesce(case when p.kind = 'job' and p.outcome is distinct from 'completed' then
         coalesce((select d.state from {deferred_by_id} where d.job_id between p.job_id and p.job_id order by d.job_id limit 1),
                  {schema}.job_state(p.job_id) collate "C") end,
       case when p.is_stopped and exists (
         with recursive above (job_id, is_stopped, is_open) as (
           select p.job_id, true, false
            union
           select q.*
             from above a
            cross join lateral (select n.on_job from {schema}.needs n where n.job_id = a.job_id and n.gates offset 0) as n
            cross join lateral (
              select p.job_id, {is_stopped},
                     p.outcome is null or p.settled_at > statement_timestamp() - $kept_us::bigint * interval '1 microsecond'
                     or p.outcome <> 'completed' and not {is_stopped}
                        and exists (select from {schema}.done_entries d
                                     where d.job_id = p.job_id and d.state in ('failed', 'cancelled') offset 0)
                from {schema}.promises p where p.job_id = n.on_job and p.name = '' offset 0) as q
            where a.is_stopped)
         select from above a where a.is_open
       ) or (p.is_stopped or p.is_kept) and exists (
         with recursive owners (job_id, is_restorable, is_open) as (
           select p.job_id, true, false
            union
           select q.*
             from owners o
            cross join lateral (select n.job_id from {schema}.needs n where n.on_job = o.job_id offset 0) as n
            cross join lateral (
              select p.job_id, {is_stopped} or p.kept_body is not null,
                     p.outcome is null
                     or exists (select from {schema}.done_entries d where d.job_id = p.job_id and d.state in ('failed', 'cancelled') offset 0)
                from {schema}.promises p where p.job_id = n.job_id and p.name = '' offset 0) as q
            where o.is_restorable)
         select from owners o where o.is_open
       ) then p.outcome end) as state
  from due p
 order by p.job_id
