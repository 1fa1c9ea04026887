-- Guards a statement that is sent without BEGIN. At a stricter default level it returns no row, and the driver sends it again in a
-- transaction: its predicate locks could otherwise fail the application's serializable transactions.
current_setting('transaction_isolation') = 'read committed'
