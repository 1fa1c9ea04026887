-- Generated from sqlgen/sql/workflow/CancelChildren.sql by `AWA_UPDATE_DOCS=1 cargo test -p awa-sqlgen --lib cached`. Do not edit.
    insert into {schema}.requests (verb, job_id, grace_us)
    select 'cancel', c.job_id, $2::bigint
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
     where n.job_id = any ($1::bigint[]) and n.child = 'attached'
       and (select a.outcome is distinct from 'completed' from {schema}.promises a where a.job_id = n.job_id and a.name = '')
       and (select p.kind = 'job'
                   and (p.outcome is null
                        or p.outcome <> 'completed'
                           and (own.last_retry > own.last_cancel
                                or above.last_cancel = 0 and exists (select from {schema}.requests r where r.verb = 'retry')))
              from {schema}.promises p where p.job_id = c.job_id and p.name = '')
       and not (above.last_cancel > 0 and least(above.last_retry, own.last_retry) > above.last_cancel and own.last_retry > own.last_cancel)
     order by c.job_id
