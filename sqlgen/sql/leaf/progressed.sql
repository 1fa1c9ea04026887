-- Reads the stored progress of the attempts of $jobs with $run_leases. Most
-- have none; if the table is empty, that is one look.
progressed as materialized (
  select s.job_id, s.run_lease, s.leased
    from unnest((select $jobs::bigint[]), (select $run_leases::bigint[])) as a (job_id, run_lease)
   cross join lateral (
     select s.job_id, s.run_lease, s.leased
       from {schema}.attempt_state s
      where s.job_id = a.job_id and s.run_lease = a.run_lease
     offset 0) as s
   where (select exists (select from {schema}.attempt_state where {heap_scan}))
)
