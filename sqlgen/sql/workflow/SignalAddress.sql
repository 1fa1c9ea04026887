-- Sends the value $value to the address $address. It may run in a caller's transaction.
--
-- @param $address text, $value jsonb
-- @return outcome text, xid bytea: as in SendSignal.sql.
select s.outcome, case when s.outcome operator(pg_catalog.=) 'accepted' then pg_catalog.xid8send(pg_catalog.pg_current_xact_id()) end as xid
  from {schema}.signal_at($address, $value) as s (outcome)
