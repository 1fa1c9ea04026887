-- Gives this transaction an id: transactions with later ids draw positions from the sequences as they are now.
--
-- @return xid bytea
select xid8send(pg_current_xact_id()) as xid
