-- Seals the open segment of the {ring} ring, opens a pruned slot as the next segment, and moves the
-- cursor.
--
-- @param $seal_slot int, $seal_generation bigint
-- @param $open_slot int, $open_generation bigint: the slot to open, and its new generation.
-- @return exact boolean: all three rows were as expected.
with sealed as (
  update {schema}.{ring}_ring_slots
     set state = 'sealed', sealed_at = statement_timestamp()
   where slot = $seal_slot and generation = $seal_generation and state = 'open'
  returning 1
), opened as (
  update {schema}.{ring}_ring_slots
     set state = 'open', generation = $open_generation, opened_at = statement_timestamp()
   where slot = $open_slot and generation < $open_generation and state = 'pruned'
  returning 1
), moved as (
  update {schema}.{ring}_ring_state
     set current_slot = $open_slot, generation = $open_generation
   where current_slot = $seal_slot and generation = $seal_generation
  returning 1
)
select (select count(*) from sealed) = 1
   and (select count(*) from opened) = 1
   and (select count(*) from moved) = 1 as exact
