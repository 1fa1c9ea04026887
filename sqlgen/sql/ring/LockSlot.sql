-- Locks one slot's row of the {ring} ring until the transaction ends (R032-14). Waits.
--
-- @param $slot int
-- @return slot int
select slot from {schema}.{ring}_ring_slots where slot = $slot for update
