insert into plain_jobs (queue, kind, args) values ($1, $2, $3::text::jsonb) returning id
