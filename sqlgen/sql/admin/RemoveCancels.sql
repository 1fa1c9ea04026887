-- Removes the requests to cancel attempts. $1 bigint[]: their jobs. $2 bigint[]: the run lease of each. Columns: exact boolean.
with gone as (
  delete from {schema}.cancel_requests r
   using unnest($1::bigint[], $2::bigint[]) as a (job_id, run_lease)
   where r.job_id = a.job_id and r.run_lease = a.run_lease
)
select true as exact
