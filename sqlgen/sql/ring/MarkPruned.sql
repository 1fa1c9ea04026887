-- Changes a slot's state from 'sealed' to 'pruned' in the {ring} ring (law 6 of docs/internals/invariants.md).
--
-- @param $slot int
-- @return exact boolean: the slot was there, and sealed.
with marked as (
  update {schema}.{ring}_ring_slots
     set state = 'pruned', sealed_at = null
   where slot = $slot and state = 'sealed'
  returning 1
)
select count(*) = 1 as exact from marked
