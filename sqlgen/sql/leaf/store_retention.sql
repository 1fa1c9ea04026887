-- Stores or removes one retention. StoreRetention.sql describes the parameters and columns.
with stored as (
  insert into {schema}.retentions as r (jobs, retention_us)
  select $1::text, $2::bigint where $2 is not null
  on conflict (jobs) do update set retention_us = excluded.retention_us
   where r.retention_us < excluded.retention_us or not $3::boolean
), removed as (
  delete from {schema}.retentions r where r.jobs = $1 and $2 is null and not $3
)
select true as exact,
       case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'local', true) end
