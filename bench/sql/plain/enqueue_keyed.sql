insert into plain_jobs (queue, kind, args, unique_key) values ($1, $2, $3::text::jsonb, $4)
    on conflict (kind, unique_key) where state in ('available', 'running') do nothing
returning id
