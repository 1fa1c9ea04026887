-- Stores or removes one retention, under LockRetention. The commit is flushed even if the role's synchronous_commit is off.
--
-- @param $jobs text: `failed` or `dead_letter`.
-- @param $span_us bigint: microseconds, or NULL to remove the value.
-- @param $only_raises boolean: whether a longer stored value stays.
-- @return exact boolean, _ text: true, and a setting.
with stored as (
  insert into {schema}.retentions as r (jobs, retention_us)
  select $jobs::text, $span_us::bigint where $span_us is not null
  on conflict (jobs) do update set retention_us = excluded.retention_us
   where r.retention_us < excluded.retention_us or not $only_raises::boolean
), removed as (
  delete from {schema}.retentions r where r.jobs = $jobs and $span_us is null and not $only_raises
)
select true as exact,
       case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'local', true) end
