-- Reads the open segment without a lock: the answer may be stale at once, which is allowed.
--
-- @return slot int, generation bigint
select current_slot as slot, generation from {schema}.queue_ring_state
