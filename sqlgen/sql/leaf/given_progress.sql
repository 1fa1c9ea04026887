-- The progress `l` that attempts leave: a from and a where clause.
--
-- @param $jobs bigint[], $run_leases bigint[]
-- @param $progress text[]: values as JSON, NULL for the one that is stored, if there is one.
  from (select a.job_id, a.run_lease,
               case when a.value is not null then a.value::jsonb
                    when (select exists (select from {schema}.attempt_progress where {heap_scan}))
                    then (select p.value from {schema}.attempt_progress p
                           where p.job_id = a.job_id and p.run_lease = a.run_lease) end as value
          from unnest($jobs::bigint[], $run_leases::bigint[], $progress::text[]) as a (job_id, run_lease, value)) as l
 where l.value is not null
