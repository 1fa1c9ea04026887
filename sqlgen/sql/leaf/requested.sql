-- Reads the requests to cancel the attempts of $jobs with $run_leases. Nearly
-- always there is none anywhere, and that is one look.
requested as materialized (
  select r.job_id, r.run_lease
    from unnest((select $jobs::bigint[]), (select $run_leases::bigint[])) as a (job_id, run_lease)
   cross join lateral (
     select r.job_id, r.run_lease
       from {schema}.cancel_requests r
      where r.job_id = a.job_id and r.run_lease = a.run_lease
     offset 0) as r
   where (select exists (select from {schema}.cancel_requests where {heap_scan}))
)
