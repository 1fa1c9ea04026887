-- Requests the cancellation of the attached children of the jobs $jobs, or of their members if they are batches.
-- Jobs that have completed are skipped. The function settle_jobs embeds this statement.
--
-- These requests come after all pending ones, so those must be taken into account. A failed or cancelled child is included if its
-- last request is a retry, or if its parent's cancellation has overtaken any retry, which may be that of a job below the child.
-- A child is left alone if a request cancels its parent, and later requests retry both.
--
-- @param $jobs bigint[]
-- @param $grace_us bigint: microseconds of grace.
insert into {schema}.requests (verb, job_id, grace_us)
select 'cancel', c.job_id, $grace_us::bigint
  from {schema}.needs n
 cross join lateral (select coalesce(max(r.request_id) filter (where r.verb = 'cancel'), 0) as last_cancel,
                            coalesce(max(r.request_id) filter (where r.verb = 'retry'), 0) as last_retry
                       from {schema}.requests r where r.job_id = n.job_id) as above
 cross join lateral (select n.on_job
                      union all
                     select m.on_job from {schema}.needs m
                      where m.job_id = n.on_job
                        and (select b.kind = 'batch' from {schema}.promises b where b.job_id = n.on_job and b.name = '')) as c (job_id)
 cross join lateral (select coalesce(max(r.request_id) filter (where r.verb = 'cancel'), 0) as last_cancel,
                            coalesce(max(r.request_id) filter (where r.verb = 'retry'), 0) as last_retry
                       from {schema}.requests r where r.job_id = c.job_id) as own
 where n.job_id = any ($jobs::bigint[]) and n.child = 'attached'
   and (select a.outcome is distinct from 'completed' from {schema}.promises a where a.job_id = n.job_id and a.name = '')
   and (select p.kind = 'job'
               and (p.outcome is null
                    or p.outcome <> 'completed'
                       and (own.last_retry > own.last_cancel
                            or above.last_cancel = 0 and exists (select from {schema}.requests r where r.verb = 'retry')))
          from {schema}.promises p where p.job_id = c.job_id and p.name = '')
   and not (above.last_cancel > 0 and least(above.last_retry, own.last_retry) > above.last_cancel and own.last_retry > own.last_cancel)
 order by c.job_id
