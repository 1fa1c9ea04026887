-- Stores or removes the retention of completed jobs, under LockRetention. The commit is flushed as in StoreRetention.sql.
--
-- @param $span_us bigint: microseconds, or NULL to remove the value.
-- @param $only_raises boolean: whether a longer stored value stays.
-- @return exact boolean, _ text: true, and a setting.
with wanted as (
  select greatest($span_us::bigint, case when $only_raises::boolean then (select c.retention_us from {schema}.completed_retention c) end) as retention_us
), stored as (
  insert into {schema}.completed_retention (retention_us)
  select w.retention_us from wanted w where w.retention_us is not null
  on conflict (singleton) do update set retention_us = excluded.retention_us
), removed as (
  delete from {schema}.completed_retention using wanted w where w.retention_us is null
)
select true as exact,
       case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'local', true) end
