-- Begins a transaction that is sent as one message, with its COMMIT.
begin isolation level read committed; set local search_path = ''
