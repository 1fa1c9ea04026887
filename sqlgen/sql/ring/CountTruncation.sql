-- Counts a truncation in a row and in a sequence, immediately before COMMIT. A dump reads the row in its snapshot and the
-- sequence later, so they differ in a dump that a truncation damaged. An unaccepted copy keeps that evidence.
--
-- The count advances to the next multiple of a large step, which a margin on the sequence would not reach.
--
-- The commit doesn't wait for a synchronous standby, because it would keep its exclusive locks meanwhile. A failover that loses it
-- also loses every later commit, so that is like a rollback.
--
-- @return exact boolean: true.
-- @return count bigint: the new count.
-- @return _ text: a setting.
with counted as (
  insert into {schema}.truncations as t (count)
  select {truncation_step} where not {is_copy}
  on conflict (singleton) do update set count = (t.count / excluded.count + 1) * excluded.count
  returning t.count
)
select true as exact, (select setval({truncations_seq}, c.count) from counted c) as count,
       case when current_setting('synchronous_commit') <> 'off' then set_config('synchronous_commit', 'local', true) end
