-- Stores or removes one retention, under LockRetention. The commit is flushed even if the role's synchronous_commit is off.
--
-- $1 text: `failed` or `dead_letter`. $2 bigint: microseconds, or NULL to remove the value.
-- $3 boolean: whether a longer stored value stays.
-- Columns: exact boolean, true; and a setting.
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
