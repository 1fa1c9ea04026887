-- Removes a schedule.
-- $1 text: its name. Columns: locked bool: whether there was one.
with removed as (
  delete from {schema}.schedules s where s.name = $1::text returning s.name
)
select exists (select from removed) as locked
