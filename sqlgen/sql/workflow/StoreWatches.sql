-- Stores or replaces the watches of distinct jobs or batches.
--
-- $1 bigint[]: their ids. $2 bigint[]: run leases; NULL for a batch. $3 bigint[], $4 text[]: the promises.
insert into {schema}.watches (job_id, run_lease, on_job, on_name)
select * from unnest($1::bigint[], $2::bigint[], $3::bigint[], $4::text[])
    on conflict (job_id) do update set run_lease = excluded.run_lease, on_job = excluded.on_job, on_name = excluded.on_name
