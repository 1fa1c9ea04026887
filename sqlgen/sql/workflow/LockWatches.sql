-- Finds up to $limit watches on the settled promises of $jobs, and tries to lock them. A new batch's watch on
-- itself counts as one. Watches that can't be locked are returned too, because their holder may not serve them: a session
-- keeps the lock of a row that has changed under it.
--
-- A batch's registration is locked too, which keeps members from being added while the next statement looks for open ones.
--
-- @param $jobs bigint[], $limit bigint
-- @return job_id bigint, run_lease bigint, on_job bigint, on_name text
-- @return is_free boolean: whether it is locked and unchanged.
with due as materialized (
  select w.*
    from unnest($jobs::bigint[]) as o (job_id)
   cross join lateral (select p.name, p.outcome
                         from {schema}.promises p
                        where p.job_id = o.job_id and (p.kind = 'batch' or p.outcome is not null and p.kind in ('job', 'signal'))
                          and exists (select from {schema}.watches w where w.on_job = o.job_id offset 0)
                       offset 0) as p
   cross join lateral (select w.*
                         from {schema}.watches w
                        where w.on_job = o.job_id and w.on_name = p.name and (p.outcome is not null or w.job_id = w.on_job)
                        limit $limit) as w
   limit $limit
)
select w.job_id, w.run_lease, w.on_job, w.on_name,
       (select (l.run_lease, l.on_job, l.on_name) is not distinct from (w.run_lease, w.on_job, w.on_name)
          from {schema}.watches l where l.job_id = w.job_id for update skip locked) is true
       and (w.run_lease is not null
            or exists (select from {schema}.promises b where b.job_id = w.job_id and b.name = '' for no key update skip locked)) as is_free
  from due w
 order by w.job_id
