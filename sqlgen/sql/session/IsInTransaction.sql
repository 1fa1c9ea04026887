-- Whether an earlier message began the transaction. Send it as a simple query.
select pg_catalog.transaction_timestamp() operator(pg_catalog.<>) pg_catalog.statement_timestamp()
