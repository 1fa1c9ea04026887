-- Disables sequential scans for the rest of the transaction. ANALYZE or VACUUM of an empty table tells the planner that
-- scanning it is free, and a plan cached then would keep scanning the table as it grows.
--
-- Before PostgreSQL 18, a scan that cannot be avoided gets a huge cost, so JIT must be off too.
set local enable_seqscan = off
