-- Columns: the isolation level of a statement that is sent without BEGIN.
show default_transaction_isolation
