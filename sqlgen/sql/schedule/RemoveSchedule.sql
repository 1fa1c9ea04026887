-- Removes a schedule.
--
-- @param $name text
-- @return locked boolean: whether there was one.
with removed as (
  delete from {schema}.schedules s where s.name = $name::text returning s.name
)
select exists (select from removed) as locked
