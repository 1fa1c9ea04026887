-- The rows of one step of Chain.sql, as one bytea with a binary record for each. NULL if there are none.
((select pg_catalog.string_agg(pg_catalog.record_send(row(r.*)), ''::pg_catalog.bytea) from {call} as r))
