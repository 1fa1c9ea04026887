-- Counts a truncation in a row and in a sequence, immediately before COMMIT. A dump reads the row in its snapshot and the
-- sequence later, so they differ in a dump that a truncation damaged. An unaccepted copy keeps that evidence.
--
-- Columns: exact boolean, true; and the new count.
with counted as (
  insert into {schema}.truncations as t (count)
  select 1 where not {is_copy}
  on conflict (singleton) do update set count = t.count + 1
  returning t.count
)
select true as exact, (select setval({truncations_seq}, c.count) from counted c) as count
