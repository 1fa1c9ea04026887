-- Settles the signal with the token $1 text, with the value $2 jsonb. It may run in a caller's transaction.
--
-- Columns: outcome text; xid bytea, NULL unless the signal was accepted.
select s.outcome, case when s.outcome operator(pg_catalog.=) 'accepted' then pg_catalog.xid8send(pg_catalog.pg_current_xact_id()) end as xid
  from {schema}.send_signal($1, $2) as s (outcome)
