-- Whether the Bind message that created this statement's portal has also begun the transaction. Otherwise an application may have
-- returned the connection to its pool with a transaction open, and the statement would not be committed. Only true is conclusive: a
-- pooler may send a Parse before the Bind, which then begins the transaction. IsInTransaction.sql tells the two apart.
exists (select from pg_catalog.pg_cursors c
         where c.name operator(pg_catalog.=) '' and c.creation_time operator(pg_catalog.=) pg_catalog.transaction_timestamp())
