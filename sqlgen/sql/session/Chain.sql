-- Runs the steps of a flush in one statement. {links} has a column for each: see ChainLink.sql. Columns are computed in their
-- order, and the functions are volatile, so each step takes its snapshot after the previous step.
--
-- It needs no transaction block, so it makes the settings of Begin.sql that the functions lack and relies on no search path.
-- At a stricter isolation level, it runs no step and returns no row.
select pg_catalog.concat(pg_catalog.set_config('jit', 'off', true), pg_catalog.set_config('max_parallel_workers_per_gather', '0', true)),
{links}
 where pg_catalog.current_setting('transaction_isolation') operator(pg_catalog.=) 'read committed'
