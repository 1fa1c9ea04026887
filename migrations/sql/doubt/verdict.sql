-- The value of a verdict in write_promise: whether the awaited job or batch is in doubt or, if `is_of_members`, a list of verdicts.
with recursive
wait as (select w.awaited from {schema}.promises w where w.job_id = job and w.name = split_part(write_promise.name, E'\t', 1)),
judged as materialized (
  select p.*
    from (select w.awaited from wait w where not is_of_members
           union all
          select n.on_job from {schema}.needs n
           where is_of_members and n.job_id = (select b.job_id from {schema}.promises b
                                                where b.job_id = (select w.awaited from wait w) and b.name = '' and b.kind = 'batch')) as r (job_id)
   cross join lateral (select p.job_id, p.kind, p.outcome from {schema}.promises p
                        where p.job_id = r.job_id and p.name = '' offset 0) as p
   where not is_of_members or p.outcome is distinct from 'completed'
),
reached (root, job_id, kind, outcome) as (
  select r.job_id, r.job_id, r.kind, r.outcome from judged r
   union
  select r.root, n.on_job, p.kind, case when not s.is_unseen then p.outcome end
    from reached r
   -- With an equality, one large batch would make the planner scan the index on targets for each job.
   cross join lateral (select n.on_job, n.child from {schema}.needs n
                        where (n.job_id, n.on_job) > (r.job_id, 0) and n.job_id <= r.job_id
                        order by n.job_id, n.on_job offset 0) as n
   cross join lateral (select p.kind, p.outcome from {schema}.promises p where p.job_id = n.on_job and p.name = '' offset 0) as p
   -- A job cannot have undone successes that it has not seen, so they count as unfinished.
   cross join lateral (select r.kind = 'job' and (p.outcome = 'completed' or p.kind = 'batch')
                              and not exists (select from {schema}.promises w
                                               where w.job_id = r.job_id and w.kind = 'wait' and w.awaited = n.on_job
                                                 and w.outcome = p.outcome offset 0) as is_unseen) as s
   where r.outcome = 'failed' and (n.child is not null or r.kind = 'batch') and (p.outcome is distinct from 'completed' or s.is_unseen)
),
verdicts as (
  -- A job whose unreadable payload was replaced is settled by the sweep, which records no doubt.
  select r.root, bool_or(r.outcome is distinct from 'failed' or j.is_in_doubt is true or exists ({steps_in_doubt})) as is_in_doubt
    from reached r
   cross join lateral (select p.job_id, p.is_in_doubt from {schema}.promises p where p.job_id = r.job_id and p.name = '' offset 0) as j
   group by r.root
)
select case when is_of_members
            then coalesce(jsonb_agg(jsonb_build_array(v.root, v.is_in_doubt, p.outcome,
                                                      left(p.value #>> '{}', (select {VERDICT_CHARS_MAX} / count(*)::int from judged)))
                                    order by v.root), '[]')
            else to_jsonb(bool_or(v.is_in_doubt) is not false) end
  from verdicts v
 cross join lateral (select p.outcome, p.value from {schema}.promises p where p.job_id = v.root and p.name = '' offset 0) as p
