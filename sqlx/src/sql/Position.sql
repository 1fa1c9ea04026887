-- The backend, and the number of its current transaction. A virtual transaction id counts read-only transactions too.
select l.pid, pg_catalog.split_part(l.virtualtransaction, '/', 2)::pg_catalog.int8
  from pg_catalog.pg_locks l
 where l.pid operator(pg_catalog.=) pg_catalog.pg_backend_pid()
 limit 1
