with jobs as (
    insert into plain_jobs (queue, kind, args, run_at, unique_key)
    select $1, $2, args::jsonb, now() + make_interval(secs => delay), key
      from unnest($3::text[], $4::float8[], $5::text[]) as job (args, delay, key)
        on conflict (kind, unique_key) where state in ('available', 'running') do nothing
    returning queue, run_at
)
select pg_notify('plain_jobs', queue) from jobs where run_at <= now() group by queue
