alter table plain_jobs add result jsonb
