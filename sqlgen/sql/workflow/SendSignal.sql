-- Settles the signal with the token $token, with the value $value. It may run in a caller's transaction.
--
-- @param $token text, $value jsonb
-- @return outcome text
-- @return xid bytea: NULL unless the signal was accepted.
select s.outcome, case when s.outcome operator(pg_catalog.=) 'accepted' then pg_catalog.xid8send(pg_catalog.pg_current_xact_id()) end as xid
  from {schema}.send_signal($token, $value) as s (outcome)
