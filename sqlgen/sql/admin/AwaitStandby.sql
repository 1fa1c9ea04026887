-- Makes the commit wait until the synchronous standby has everything that this transaction has read.
--
-- Columns: none.
select from {schema}.await_standby()
