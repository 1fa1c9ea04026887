-- Tries to take the advisory lock {key} until the transaction ends. Only sessions of one database on
-- one server share such a lock, so it shows whether two connections lead to the same place.
-- Columns: whether this transaction has it now.
select pg_try_advisory_xact_lock('{key}'::bigint)
