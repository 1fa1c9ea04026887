-- Stores or replaces the watches of distinct jobs or batches.
--
-- @param $jobs bigint[], $run_leases bigint[]: a batch has NULL for its run lease.
-- @param $on_jobs bigint[], $on_names text[]: the promises.
-- @param $other_jobs bigint[], $other_on_jobs bigint[], $other_on_names text[]: for each other promise, the job that watches it,
--   and the promise.
insert into {schema}.watches (job_id, run_lease, on_job, on_name, other_jobs, other_names)
select w.*, o.jobs, o.names
  from unnest($jobs::bigint[], $run_leases::bigint[], $on_jobs::bigint[], $on_names::text[]) as w (job_id, run_lease, on_job, on_name)
 cross join lateral (select array_agg(o.on_job order by o.place) as jobs, array_agg(o.on_name order by o.place) as names
                       from unnest($other_jobs::bigint[], $other_on_jobs::bigint[], $other_on_names::text[]) with ordinality as o (job_id, on_job, on_name, place)
                      where o.job_id = w.job_id) as o
    on conflict (job_id) do update
   set run_lease = excluded.run_lease, on_job = excluded.on_job, on_name = excluded.on_name,
       other_jobs = excluded.other_jobs, other_names = excluded.other_names
