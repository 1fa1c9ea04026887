-- Makes the commit wait until the synchronous standby has everything that this transaction has read. PostgreSQL waits only after a
-- transaction that has written WAL. This row lock writes some, leaves no dead row, and conflicts with none of Awa's locks.
--
-- Columns: none.
select from {schema}.queue_lanes
 where pg_catalog.current_setting('synchronous_standby_names') operator(pg_catalog.<>) ''
 limit 1
   for key share
