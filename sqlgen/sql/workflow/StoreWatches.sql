-- Stores or replaces the watches of distinct jobs or batches.
--
-- $1 bigint[]: their ids. $2 bigint[]: run leases; NULL for a batch. $3 bigint[], $4 text[]: the promises.
-- For each other promise: $5 bigint[], the job that watches it; $6 bigint[], $7 text[], the promise.
insert into {schema}.watches (job_id, run_lease, on_job, on_name, other_jobs, other_names)
select w.*, o.jobs, o.names
  from unnest($1::bigint[], $2::bigint[], $3::bigint[], $4::text[]) as w (job_id, run_lease, on_job, on_name)
 cross join lateral (select array_agg(o.on_job order by o.place) as jobs, array_agg(o.on_name order by o.place) as names
                       from unnest($5::bigint[], $6::bigint[], $7::text[]) with ordinality as o (job_id, on_job, on_name, place)
                      where o.job_id = w.job_id) as o
    on conflict (job_id) do update
   set run_lease = excluded.run_lease, on_job = excluded.on_job, on_name = excluded.on_name,
       other_jobs = excluded.other_jobs, other_names = excluded.other_names
