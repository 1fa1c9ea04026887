-- Reads the beginning of the args, the last error and the completed steps of the stored jobs among a list of ids. Entries of
-- the journal whose names have a tab or U+001F are failures, tries and markers.
select n.job_id as job,
       case when pg_column_size(j.args) <= {args_bytes} then left(j.args::text, {args_chars}) end as args_start,
       coalesce(j.payload #>> '{errors,-1,detail}', j.payload #>> '{errors,-1,error}') as last_error,
       s.completed_steps, s.last_step
  from unnest(array[{job_ids}]::bigint[]) as n (job_id)
 cross join lateral {schema}.load_job(n.job_id) as j
 cross join lateral (select count(*) as completed_steps,
                            (array_agg(p.name order by p.settled_at desc nulls last, p.name desc))[1] as last_step
                       from {schema}.promises p
                      where p.job_id = n.job_id and p.kind = 'step' and p.outcome = 'completed'
                        and strpos(p.name, chr(9)) = 0 and strpos(p.name, chr(31)) = 0) as s
