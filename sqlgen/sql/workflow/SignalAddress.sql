-- Sends the value $2 jsonb to the address $1 text. It may run in a caller's transaction. Columns: see SendSignal.sql.
select s.outcome, case when s.outcome operator(pg_catalog.=) 'accepted' then pg_catalog.xid8send(pg_catalog.pg_current_xact_id()) end as xid
  from {schema}.signal_at($1, $2) as s (outcome)
