insert into plain_jobs (queue, kind, args, run_at)
values ($1, $2, $3::text::jsonb, now() + make_interval(secs => $4))
returning id
