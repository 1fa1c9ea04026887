-- Looks for an open receipt in the claim ring's slot: one without a closure. Closures are in the
-- same slot as their receipts (R026-11).
--
-- @return held_by bigint: the smallest such receipt, or NULL.
with {open_in_slot}
select lower(receipts) as held_by from open_receipts
