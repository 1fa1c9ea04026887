-- Gives this transaction an id: transactions with later ids draw positions from the sequences as they are now.
--
-- Columns: xid xid8.
select pg_current_xact_id() as xid
