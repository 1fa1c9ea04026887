-- Counts a truncation in a row and in a sequence, immediately before COMMIT. A dump reads the row in its snapshot and the
-- sequence later, so they differ in a dump that a truncation damaged. An unaccepted copy keeps that evidence.
--
-- The count advances to the next multiple of a large step, which a margin on the sequence would not reach. Older releases add 1.
--
-- Columns: exact boolean, true; and the new count.
with counted as (
  insert into {schema}.truncations as t (count)
  select {truncation_step} where not {is_copy}
  on conflict (singleton) do update set count = (t.count / excluded.count + 1) * excluded.count
  returning t.count
)
select true as exact, (select setval({truncations_seq}, c.count) from counted c) as count
