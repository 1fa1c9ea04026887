-- Looks for an open receipt in the claim ring's slot: one without a closure. Closures are in the
-- same slot as their receipts (R026-11).
--
-- Columns: held_by bigint or NULL: the smallest such receipt.
with {open_in_slot}
select lower(receipts) as held_by from open_receipts
