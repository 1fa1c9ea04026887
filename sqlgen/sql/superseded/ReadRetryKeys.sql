-- Reads what RetakeKeys.sql would find, without taking locks.
--
-- Parameters: {wanted_rows}
-- Columns: as those of RetakeKeys.
with {wanted_rows},
{wanted_keys}
