-- Unique keys, held until the job is done.
alter table plain_jobs add unique_key text;
create unique index plain_jobs_key on plain_jobs (kind, unique_key) where state in ('available', 'running');
