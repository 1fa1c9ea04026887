-- Sends the value $value under the id $id. It may run in a caller's transaction.
--
-- @param $to text: a token or an address.
-- @param $id text, $value jsonb
-- @return outcome text
-- @return xid bytea: NULL unless the message was queued.

-- [token]
select s.outcome, case when s.outcome operator(pg_catalog.=) 'queued' then pg_catalog.xid8send(pg_catalog.pg_current_xact_id()) end as xid
  from {schema}.send_by_token($to, $value, $id) as s (outcome)

-- [address]
select s.outcome, case when s.outcome operator(pg_catalog.=) 'queued' then pg_catalog.xid8send(pg_catalog.pg_current_xact_id()) end as xid
  from {schema}.send($to, $value, $id) as s (outcome)
