-- The slots of all rings, as `slots`, after WITH.
slots (ring, slot, state, opened_at) as (
  select 'queue', slot, state, opened_at from {schema}.queue_ring_slots
   union all
  select 'lease', slot, state, opened_at from {schema}.lease_ring_slots
   union all
  select 'claim', slot, state, opened_at from {schema}.claim_ring_slots
   union all
  select 'dead_letter', slot, state, opened_at from {schema}.dead_letter_ring_slots
)
