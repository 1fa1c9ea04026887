-- Column: the id of a transaction that commits now.
select pg_current_xact_id()
