-- Reads the {ring} ring and the clock, one row per slot, by slot.
--
-- @return ring text, now timestamptz, current_slot int, current_generation bigint
-- @return slot int, generation bigint, state text, opened_at timestamptz, sealed_at timestamptz: sealed_at may be NULL.
select '{ring}'::text as ring, statement_timestamp() as now, c.current_slot, c.generation as current_generation,
       s.slot, s.generation, s.state, s.opened_at, s.sealed_at
  from {schema}.{ring}_ring_state c
 cross join {schema}.{ring}_ring_slots s
 order by s.slot
